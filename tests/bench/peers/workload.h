// SPDX-License-Identifier: Apache-2.0
// The jobs of the workload program (workload.c). A job ends the program on any error or wrong data.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BLOCK = 4096, MIB = 1 << 20, HOSTS_MAX = 8 };

// One host's part in a job.
struct job {
    const char *path; // a file or a directory
    long amount;      // milliseconds, files, MiB or guests
    int rank;         // of this host, from 0
    int host_count;
    int links[HOSTS_MAX]; // TCP connections by rank: rank 0 has one to each host, the others [0]

    long operations;
    int64_t elapsed_ns;
    int64_t cpu_ns; // of the whole host; only the jobs of job_data.c set it
};

// Returns when all hosts have called it.
void job_meet(const struct job *job);
// Sends a number to the other host of two, or waits for one.
void job_send(const struct job *job, int64_t number);
int64_t job_receive(const struct job *job);

int job_open(const char *path, int flags);
// Makes this host's changes below the job's directory durable.
void job_sync(struct job *job);

// Page-aligned and initialized. Never freed.
void *buffer_new(size_t size);
// Stores `stamp` plus its offset in the buffer at the start of each block, or verifies that.
void buffer_stamp(void *buffer, size_t size, int64_t stamp);
void buffer_verify(const void *buffer, size_t size, int64_t stamp);
void write_stamped(int file, void *buffer, size_t size, int64_t offset, int64_t stamp);
void read_stamped(int file, void *buffer, size_t size, int64_t offset, int64_t stamp);

// job_data.c: O_DIRECT on a file or device.
struct io_pattern {
    bool is_write, is_random;
    size_t size;
    int depth;
};
void job_fill(struct job *job);                                 // MiB
void job_io(struct job *job, const struct io_pattern *pattern); // milliseconds

// job_names.c: files of one block in a directory.
void job_create_count(struct job *job); // files
void job_create_timed(struct job *job); // milliseconds
void job_stat(struct job *job);         // files
void job_unlink(struct job *job);       // files

// job_handoff.c: two hosts take turns in a directory, for milliseconds.
void job_write_read(struct job *job);
void job_write_write(struct job *job);
void job_create_stat(struct job *job);
void job_append(struct job *job);
void job_seek_append(struct job *job);
void job_message(struct job *job); // no file: only the message that passes the turn, and its answer

// job_guests.c: one qemu-io for each guest, on the image PATH/NUMBER.
void job_install(struct job *job); // guests
void job_boot(struct job *job);    // guests

// job_takeover.c: in a directory, while a host dies. The amount is the pause between two attempts.
void job_hold(struct job *job);
void job_take(struct job *job);
void job_survive_writes(struct job *job);
void job_survive_names(struct job *job);
