// SPDX-License-Identifier: Apache-2.0
// A backup as restic sees it. restic reads a changed file whole, so a large file is a directory of
// bands, each named by its offset. A band without data is left out.
//
//   .manifest.json                     {"version", "band_bytes", "files": [{"name", "size",
//   "runs"}]} vm.json                            a file up to the size of a band; it has no "runs"
//   disk0.raw/size                     in decimal, for a restore without lunvm
//   disk0.raw/000000/0000000004194304  the band at 4 MiB, in the directory of the first GiB
//
// "runs" has the number of the first band and the count, for each run of bands. So a band that
// restic could not read or has lost is not taken for a hole.
//
// restic skips a band that has the time that it has in the parent snapshot. A band keeps its time
// only if it is equal in the two lunfs snapshots. Any other gets one that no earlier backup has
// used, so a wrong record of times can only cost a read (rule 118).
#pragma once

#include "hypervisor/storage/backup_contents.h"

#define BAND_MANIFEST  ".manifest.json"
#define BAND_SIZE_FILE "size"
#define BAND_GROUP     "%06" PRIu64
#define BAND_NAME      "%016" PRIu64

enum { BAND_VERSION = 1, BAND_BYTES = 4 << 20, BAND_GROUP_BANDS = 256 };

struct band {
    uint64_t number, time_ns;
};

struct banded_file {
    const struct backup_member *member;
    struct band *bands; // ascending
    size_t count;
};

// Empty when zeroed.
struct bands {
    struct banded_file *files;
    size_t count;
    uint64_t time_ns; // of all that has changed
};

static inline bool bands_apply_to(uint64_t size)
{
    return size > BAND_BYTES;
}

// `times` is what bands_describe has given for the contents' base, or NULL. The contents outlive
// the result. False with one sentence in `why`; release it in any case.
bool bands_plan(struct bands *bands, const struct backup_contents *contents,
                struct json_object *times, struct text *why);
void bands_release(struct bands *bands);
#define CLEANUP_BANDS __attribute__((cleanup(bands_release)))

// The index of the first band that has at least this number.
size_t bands_find(const struct banded_file *file, uint64_t number);

enum bands_choice {
    BANDS_ALL,
    BANDS_CHANGED,
    BANDS_TIMES, // all, and each run has its time as a third number
};
// A manifest, which is the caller's.
struct json_object *bands_describe(const struct bands *bands, enum bands_choice choice);
// Number `index` of the "runs" of a manifest's file; 0 after their end.
uint64_t bands_run_number(struct json_object *file, size_t index);
