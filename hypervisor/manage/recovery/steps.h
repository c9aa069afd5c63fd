// SPDX-License-Identifier: Apache-2.0
// The steps of recovery.h, and what they share. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/recovery/generations.h"
#include "hypervisor/manage/recovery/manifest.h"
#include "hypervisor/manage/recovery/recovery.h"

struct lost_backup {
    char series[NAME_MAX + 1], id[BACKUP_ID_BYTES];
    size_t index;  // in its series
    uint64_t time; // never before that of an earlier one of its series
    uint64_t restored_bytes;
    bool is_own;     // the manifest lists its series
    bool is_partial; // its job excludes a disk that an active job has
    bool is_good;
};

struct lost_vm {
    struct persistent_id id;
    char former[PATH_MAX], directory[PATH_MAX];
    struct lost_backup *backups; // at least one, in the order in which they are tried
    size_t count;
    uint64_t time;         // of the newest
    bool is_wanted;        // it is to be restored
    bool is_postponed;     // only --vm leaves it out
    bool has_whole_series; // an active one that excludes no disk
    bool exists;
    bool is_stale; // a rehearsal has restored it, from an older backup than the best
};

struct recovery {
    const struct recovery_wish *wish;
    struct repository *repository;
    struct generation generation; // both are zeroed if there are no settings
    struct manifest manifest;
    struct json_object *jobs; // the entries that were taken out of the manifest's settings
    struct paths mounted;
    struct paths from, to; // of --volume; `from` is empty for the default
    struct lost_vm *vms;
    size_t count;
    bool keeps_tokens; // this cluster has users of its own, or has taken over before
    unsigned restored_count, failed_count;
};

// `to` is the wish's `say` or `warn`.
void recovery_tell(void (*to)(const char *sentence), const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// source.c: opens the place without registering it, and reads the manifest if there is one.
bool recovery_open_source(struct recovery *recovery, struct text *why);

// volume_map.c
bool recovery_read_volumes(struct recovery *recovery, struct text *why);
// Where a volume of the lost cluster, or a directory on it, belongs now.
bool recovery_map(const struct recovery *recovery, const char *former, char path[PATH_MAX],
                  struct text *why);

// vm_plan.c
bool recovery_plan_vms(struct recovery *recovery, struct text *why);
// NULL if the place has no backup of it.
struct lost_vm *recovery_find_vm(const struct recovery *recovery, const char *id);

// vm_restore.c. The second reports and counts its failure.
bool recovery_check_space(const struct recovery *recovery, struct text *why);
void recovery_restore_vm(struct recovery *recovery, struct lost_vm *vm);
// Sets `is_stale` of a VM that exists, and warns of it.
void recovery_check_rehearsed(const struct recovery *recovery, struct lost_vm *vm);

// settings_plan.c. The first gives the manifest's settings their new paths. The second cuts them
// down to what is to be restored, and can be repeated.
void recovery_map_settings(const struct recovery *recovery);
bool recovery_plan_settings(struct recovery *recovery, struct text *why);

// job_takeover.c: one of `jobs`.
bool recovery_take_over_job(const struct recovery *recovery, struct json_object *entry,
                            struct text *why);
