// SPDX-License-Identifier: Apache-2.0
// The backup server's side of an append-only place (rule 128). It needs no volume, and believes
// nothing that the cluster has written: a file's date is its arrival, which is the birth time that
// the server's file system has recorded, or else its ctime. No client can set those.
//
// `directory` is a share or a repository of restic. What returns false has put one sentence into
// `why`.
#pragma once

#include <sys/types.h>

#include "base/jobs/job_policy.h"
#include "hypervisor/manage/places/place.h"

// A backup, or a generation of a cluster's settings.
struct arrival {
    char group[NAME_MAX + 1]; // the series, or the cluster of the settings
    char file[NAME_MAX + 1];  // or restic's ID
    char vm[NAME_MAX + 1];    // as it says; empty for settings
    uint64_t time_ns;
    uint64_t number;      // in its group, as it says
    uint32_t id, follows; // with restic: hashes of its ID and of the last good backup before it
    uint32_t snapshot, since, alias; // of a stream: hashes of these, and 0 for none
    bool is_settings, is_damaged, is_expired;
};

struct arrivals {
    struct arrival *each; // by group, and then by time
    size_t count;
    size_t pruned_count; // of the files that pruned.h has just kept
    uint64_t young_s;    // what has arrived since then is surely within the age
};

struct expiry_wish {
    const char *directory;
    // Its `key_file` is NULL for a share. With a `where`, restic uses that address, and the
    // directory is a mount of it that only gives the times.
    struct place_wish restic;
    // The place can be recovered as it was at any time within this age.
    uint64_t age_s;
    uint64_t periods[RETENTION_PERIODS];
    bool is_dry_run;
};

// --- of the place's files
// ---------------------------------------------------------------------------

struct arrival_time {
    uint64_t time_ns;
    // For a file that gets further names, which changes its ctime. Without a birth time it is the
    // mtime, which no client of a REST server can set.
    uint64_t linked_ns;
    mode_t type;
};

bool arrivals_read_time(const struct json_folder *folder, const char *name,
                        struct arrival_time *found, struct text *why);
// What a client has planted under that name and is no directory stays closed, and has no names.
bool arrivals_open_folder(const struct json_folder *place, const char *name,
                          struct json_folder *folder, struct paths *names, struct text *why);
bool arrivals_remove_tree(const struct json_folder *place, const char *name, struct text *why);

// --- the commands --------------------------------------------------------------------------------

// Deletes what has expired. The caller frees `all->each` in any case. With restic, the process
// becomes the repository's owner, because the server has to read the files that pruning writes.
bool arrivals_expire(const struct expiry_wish *wish, struct arrivals *all, struct text *why);
// Moves all that describes backups and has arrived at or after that time into a new directory of
// the place, whose path it adds to `aside`. The place is then as it was before that time.
bool arrivals_set_aside(const char *directory, uint64_t time_ns, struct text *aside, size_t *count,
                        size_t *returned_count, struct text *why);
