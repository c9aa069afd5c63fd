// SPDX-License-Identifier: Apache-2.0
// Image files in memory that lose their power: what was not flushed survives sector by sector, the
// file's size among it (disk_pages.h has the ways). A disk outlives the files that are opened on
// it.
#pragma once

#include "base/random.h"
#include "tests/sim/lib/disk_pages.h"
#include "vhd/host/chain.h"

enum { CUT_SIZES_MAX = 64 };

struct cut_disk {
    struct disk_pages pages;
    uint64_t size_bytes;
    uint64_t sizes[CUT_SIZES_MAX]; // that the file had since the last flush: one of them survives
    unsigned size_count;
    uint64_t most_bytes; // that it ever had
    uint64_t changes;    // writes, zeroings, resizes and flushes so far
    // Called after each change, before whoever made it hears of it; may copy the disk. NULL:
    // nobody.
    void (*hook)(void *context);
    void *context;
    bool can_share;        // files have extents in common, in units of 4096
    uint64_t shared_bytes; // so far
    int failure;           // what all changes answer from now on; 0: they work
    bool is_full;          // writes answer -ENOSPC, the other changes work
};

void cut_disk_init(struct cut_disk *disk);
void cut_disk_deinit(struct cut_disk *disk);
// Into `copy`, which is not initialised: what a power cut now would leave; without `random` all.
void cut_disk_copy(const struct cut_disk *disk, struct cut_disk *copy, struct random *random);

struct vhd_file *cut_file_open(struct cut_disk *disk, const char *name, bool is_writable);

// Finds files by name; a path's folders do not count.
enum { CUT_NAMES_MAX = 300 };
struct cut_opener {
    struct vhd_opener opener; // first
    const char *names[CUT_NAMES_MAX];
    struct cut_disk *disks[CUT_NAMES_MAX];
    unsigned count;
};

void cut_opener_init(struct cut_opener *opener);
void cut_opener_add(struct cut_opener *opener, const char *name, struct cut_disk *disk);
