// SPDX-License-Identifier: Apache-2.0
// Gives the host back the memory that a guest has never used, and that QEMU has only read. QEMU
// reads every page that it sends or loads, and reading a hole of shared memory allocates it.
//
// Punching the hole again would race with the guest and its devices. But such a page is still
// clean, so the kernel drops it for MADV_PAGEOUT, and keeps any page that has been written to.
//
// All of it is best effort, needs root, and does nothing for hugetlb.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum { UNUSED_AREAS_MAX = 2 }; // the memory that a guest boots with, and what can be added

struct unused_area {
    int file;
    uint64_t address, length; // in QEMU
    bool is_spare;
    struct unused_piece *pieces;
    size_t count, first_kept;
    uint64_t resident_bytes; // after the last release
};

struct unused_pages {
    int process; // a pidfd
    struct unused_area areas[UNUSED_AREAS_MAX];
    unsigned area_count;
};

// Before QEMU sends its guest: records the holes.
void unused_pages_find(struct unused_pages *unused, pid_t qemu);
// Meanwhile, often: releases them once a few hundred MiB have been read.
void unused_pages_follow(struct unused_pages *unused);
// Starts a process that releases the rest when the caller has ended, in whatever way.
void unused_pages_leave(struct unused_pages *unused);
void unused_pages_close(struct unused_pages *unused);

// Before QEMU loads a guest: allocates the memory that it has booted with, but leaves it clean.
// Calls `keep_alive` every second, and returns false as soon as that has.
bool unused_pages_allocate(pid_t qemu, bool (*keep_alive)(void *context), void *context);
// After QEMU has loaded one: a thread releases what it has not written to.
void unused_pages_release_all(pid_t qemu);
