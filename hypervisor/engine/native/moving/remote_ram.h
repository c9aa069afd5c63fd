// SPDX-License-Identifier: Apache-2.0
// A guest's memory, for those who move it from outside of its process: by places in its memfd. If
// it is private they go through /proc/PID/mem.
#pragma once

#include "hypervisor/engine/native/machine/dirty_pages.h"
#include "hypervisor/link/pages.h"

struct remote_ram {
    uint64_t length; // 0: it is closed
    pid_t process;
    uint64_t address;       // there
    uint32_t video_address; // of its frame buffer, in the guest
    uint64_t lost_standby;  // as in struct machine_memory
    bool is_kept;
    int file;         // the memfd
    int private_file; // -1: the memfd has it all
    int faults;       // the userfaultfd of one that waits for its pages; else -1
    uint8_t *bytes;   // the memfd, once it is mapped here
};

// A memfd that no machine has yet. It is closed with the rest.
struct remote_ram remote_ram_of_file(int file, uint64_t length);
// As the machine's `process` hands it out (hypervisor/engine/native/machine/machine_move.h). To be
// closed in any case.
bool remote_ram_get(struct remote_ram *ram, struct section_stream *machine, pid_t process,
                    uint64_t length);
void remote_ram_close(struct remote_ram *ram); // again, or of zeroes: nothing

// All of these return false with errno.

// Makes all pages dirty that may be other than zeroes.
bool remote_ram_find_used(const struct remote_ram *ram, struct dirty_pages *dirty);
// Of a struct remote_ram, in any thread.
page_reader remote_ram_read;
// Before pages are written.
bool remote_ram_map(struct remote_ram *ram, enum guest_pages pages);
// `bytes` NULL: zeroes.
bool remote_ram_write(const struct remote_ram *ram, uint64_t page, const void *bytes);

// Into `ram`, which is mapped, up to a section that has none, which the stream has then.
bool pages_receive(struct section_stream *from, struct remote_ram *ram);
