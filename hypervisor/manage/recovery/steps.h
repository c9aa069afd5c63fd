// SPDX-License-Identifier: Apache-2.0
// The steps of recovery.h, and what they share. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/recovery/generations.h"
#include "hypervisor/manage/recovery/kit.h"
#include "hypervisor/manage/recovery/manifest.h"
#include "hypervisor/manage/recovery/recovery.h"

// A place that was given, or that the settings name.
struct source {
    struct repository repository; // its place has the name that it had in the lost cluster, or ""
    struct generations generations;
    struct manifest manifest; // its newest in the chosen history; zeroed if it has none
    struct json_object *read; // the manifests that were read, by their files; null if damaged
    bool is_given;
    char *problem; // why it cannot be read, or NULL. It may have any backup then.
    struct source *next;
};

struct ledger_vm {
    struct json_object *stored;
    char id[PERSISTENT_ID_BYTES];
    uint64_t stamp; // of the backup from which it was restored
};

// What take-overs have restored in this cluster, so that a repeat brings back nothing that was
// deleted since.
struct ledger {
    struct json_object *stored;
    uint64_t version;
    char generation[GENERATION_ID_BYTES];
    struct paths done; // "KIND NAME"
    struct layout_list vms;
};

struct lost_backup {
    struct source *source;
    char series[NAME_MAX + 1], id[BACKUP_ID_BYTES];
    size_t index;   // in its series
    uint64_t stamp; // never below that of an earlier one of its series
    uint64_t time;
    uint64_t restored_bytes;
    bool is_own;            // the chosen history has made its series
    bool is_deleted;        // by a user, but it is still there
    bool is_partial;        // its job excludes a disk that an active job has
    bool is_good;           // by the catalog
    unsigned damaged_count; // of this recovery's readings
};

struct lost_vm {
    struct persistent_id id;
    char former[PATH_MAX], directory[PATH_MAX];
    struct lost_backup *backups; // at least one, in the order in which they are tried
    size_t count;
    uint64_t stamp;        // of the newest
    uint64_t data_stamp;   // of the backup from which it was restored; 0 if that is not known
    char *obstacle;        // why none of the backups is known to be the right one, or NULL
    bool is_wanted;        // it is to be restored
    bool is_postponed;     // only --vm leaves it out
    bool has_whole_series; // an active one that excludes no disk
    bool has_wrong_dates;  // they go backwards across the time of --before
    bool is_library;       // it is no VM, but the library of a volume
    bool exists;
    uint64_t restored_time; // of the backup from which this command has restored it, or 0
};

struct recovery {
    const struct recovery_wish *wish;
    char home[PATH_MAX], store_id[PERSISTENT_ID_BYTES]; // of this cluster
    struct kit kit;                                     // unpacked; zeroed without one
    struct source *sources;
    struct ledger ledger;
    bool is_exact;                // as in the wish, or the user has chosen among histories
    struct generation generation; // both are zeroed if there are no settings
    struct manifest manifest;
    uint64_t last_stamp;      // of all generations of that cluster, also later ones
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

// source.c. No place is registered. The second opens those that the manifest names, and returns
// whether one of them is new. The third fails for one that cannot be read.
bool recovery_open_given(struct recovery *recovery, struct text *why);
bool recovery_open_named(struct recovery *recovery);
bool recovery_check_sources(const struct recovery *recovery, struct text *why);
void recovery_close_sources(struct recovery *recovery);
// NULL unless it is open.
struct source *recovery_find_source(const struct recovery *recovery, const char *name);
// The entry of the manifest's series, or NULL.
const struct manifest_series *recovery_find_series(const struct recovery *recovery,
                                                   const struct source *source, const char *id);

// history.c: opens all places, and reads the manifests if there are any.
bool recovery_choose_history(struct recovery *recovery, struct text *why);
// Whether an earlier generation of the chosen history names the backup's series, as that of a job
// which was removed since.
bool recovery_has_made(const struct recovery *recovery, const struct lost_backup *backup,
                       bool *has_made, struct text *why);
void recovery_list_generations(const struct recovery *recovery);

// ledger.c. A rehearsal and a dry run save nothing.
extern const struct layout ledger_layout;
bool ledger_load(struct recovery *recovery, struct text *why);
bool ledger_save(const struct recovery *recovery, struct text *why);
bool ledger_has(const struct recovery *recovery, const char *kind, const char *name);
void ledger_add(struct recovery *recovery, const char *kind, const char *name);
uint64_t ledger_find_stamp(const struct recovery *recovery, const char *vm_id);
void ledger_add_vm(struct recovery *recovery, const struct lost_vm *vm);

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
// Of a VM that exists. The first sets its `data_stamp`, and warns if a backup is newer. The second
// reports and counts its failure.
void recovery_check_age(struct recovery *recovery, struct lost_vm *vm);
void recovery_check_start(struct recovery *recovery, const struct lost_vm *vm);

// settings_plan.c. The first gives the manifest's settings their new paths and places. The second
// cuts them down to what is to be restored, and can be repeated. The third enters them in the
// ledger after a restore.
void recovery_map_settings(struct recovery *recovery);
bool recovery_plan_settings(struct recovery *recovery, struct text *why);
void recovery_note_settings(struct recovery *recovery, bool is_complete);

// job_takeover.c: one of `jobs`.
bool recovery_take_over_job(struct recovery *recovery, struct json_object *entry, struct text *why);
// Before the jobs, which would complete them: an intruder may have begun those deletions. With
// restic they were lost with the catalogs. It reports and counts its failure.
void recovery_withdraw_deletions(struct recovery *recovery, const struct lost_vm *vm);
