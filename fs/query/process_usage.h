// SPDX-License-Identifier: Apache-2.0
// What /proc tells any user about the processes that hold files of the volume. Reading /proc can
// wait for a process that in turn waits for this daemon, so a thread of its own does it.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct environment;
struct process_reader;

struct process_usage {
    uint32_t pid;
    bool is_known; // the members below are
    uint32_t parent;
    char command[16];
    char guest[128];    // of QEMU: the value of -name, or "qemu-PID"; else empty
    uint32_t guest_pid; // of lunvm: the process that runs its guest, which the next two include
    uint64_t cpu_ms;    // user and system time of all threads
    uint64_t memory_bytes;
};

// Never NULL.
struct process_reader *process_reader_new(struct environment *environment);
// No read may be under way. Does not wait for a thread that hangs.
void process_reader_free(struct process_reader *reader);
// Fills in each entry from its `pid`. Waits, for at most 250 ms; what was not read by then stays
// unknown. Metadata thread only.
void process_reader_read(struct process_reader *reader, struct process_usage *processes,
                         size_t count);

// From the text of /proc/PID/stat. False if it is malformed.
bool process_usage_parse_stat(struct process_usage *process, const char *stat);
// From the `length` bytes of /proc/PID/cmdline, which a 0 follows.
void process_usage_parse_guest(struct process_usage *process, const char *words, size_t length);
