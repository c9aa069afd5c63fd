// SPDX-License-Identifier: Apache-2.0
// A backup job, and when it is due. In VOLUME/.lunvm/backup-jobs:
//
//   NAME.json    its settings, which can be changed while it runs
//   NAME.state   how its runs went; written only by the holder of NAME.lock
//   NAME.late    its modification time is the due time that was last reported as overdue
//
// Times are seconds since 1970.
#pragma once

#include <stdint.h>

#include "base/host/paths.h"
#include "base/jobs/job_policy.h"
#include "fs/protocol/event_post.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/store/record.h"

#define BACKUP_JOB_LOCK  "lock"
#define BACKUP_JOB_STATE "state"
#define BACKUP_JOB_LATE  "late"

enum { BACKUP_JOB_RETRY_S = 900, BACKUP_JOB_OVERDUE_S = 900, BACKUP_ID_BYTES = 65 };

// What runs have recorded of a VM, so that a report needs no place.
struct job_figures {
    uint64_t failure;
    // Of the last good backup. A restore of it allocates about `restored_bytes`.
    uint64_t duration_ms, bytes, restored_bytes;
    struct layout_optional good, damaged; // backups of its series
};

// A VM that the settings name, or that the last run had.
struct job_vm {
    struct json_object *stored;
    char id[PERSISTENT_ID_BYTES];            // empty from release 0.3.0, until selection_settle
    char identity[FILE_IDENTITY_TEXT_BYTES]; // the `first` of the ID, which names its series
    char *directory;                         // where it was last
    uint64_t success;                        // only in the state, as the next ones
    char *error;                             // or NULL
    char *retention_hold;                    // why none of its backups could be deleted, or NULL
    struct job_figures figures;
};

struct job_disk {
    struct json_object *stored;
    char vm_id[PERSISTENT_ID_BYTES], id[PERSISTENT_ID_BYTES];
    char *directory, *file; // when it was chosen
};

// A retention that a user has replaced by one that may keep less. It applies for some more days.
struct former_retention {
    struct json_object *stored;
    struct retention_policy policy;
    struct countdown grace;
};

struct job_settings {
    struct json_object *stored;
    char id[PLACE_ID_BYTES];
    uint64_t added, changed;
    char place[RECORD_NAME_BYTES], versioned_place[RECORD_KEY_BYTES];
    uint64_t interval_seconds, full_every;
    struct retention_policy keep; // without its rhythm; see backup_job_policy
    struct layout_list former;    // of struct former_retention
    struct layout_optional offset_seconds;
    bool verify, enabled, compress;
    bool all;
    bool has_library;       // of each volume too
    struct layout_list vms; // of struct job_vm
    struct paths tags, folders;
    struct layout_list excluded_vms;   // of struct job_vm
    struct layout_list excluded_disks; // of struct job_disk
    // Each time the VMs are chosen: a new random text, and the volumes that are mounted then.
    char choice[PLACE_ID_BYTES];
    struct paths volumes;
};

// Where this cluster has put a VM's backups in a place (rule 108).
struct job_series {
    struct json_object *stored;
    char vm_id[PERSISTENT_ID_BYTES];
    char place[RECORD_NAME_BYTES];
    uint64_t number;              // 1, unless other clusters have the series before it
    char newest[BACKUP_ID_BYTES]; // empty if it has no backup yet
};

struct job_state {
    struct json_object *stored;
    uint64_t version;
    char id[PLACE_ID_BYTES]; // of the settings
    uint64_t attempt, success, failure;
    uint64_t counted; // when the figures were last compared with the place between runs
    struct json_object *other_runs; // see base/jobs/due_jobs.h
    uint64_t duration_ms;           // of the last run that has ended
    char node[HOST_NAME_MAX + 1];
    char *error;               // or NULL
    char *settings_error;      // why the last run has not stored the cluster's settings, or NULL
    struct paths predecessors; // the lost clusters from which the job was taken over
    bool unfinished;
    char *freezing;              // the directory of the VM whose snapshot is being taken, or NULL
    char choice[PLACE_ID_BYTES]; // that `vms` come from
    struct layout_list vms;      // of struct job_vm
    struct layout_list series;   // of struct job_series
};

extern const struct layout job_settings_layout, job_named_layout, job_result_layout,
    job_series_layout, job_disk_layout, former_retention_layout;

struct backup_job {
    struct record record;
    struct job_settings settings;
    struct job_state state;
};

void backup_job_close(struct backup_job *job);
#define BACKUP_JOB(name)                                                                           \
    __attribute__((cleanup(backup_job_close))) struct backup_job name = {                          \
        .record = {.folder.descriptor = -1, .lock = -1}}

// These return false with one sentence in `why`. A job that has never run gets an empty state.
bool backup_job_load(struct backup_job *job, const char *name, struct text *why);
// The settings of `job->record`, which has been loaded or taken.
bool backup_job_decode(struct backup_job *job, struct text *why);
// The same without a look at the values, so that they can be corrected.
bool backup_job_decode_any(struct backup_job *job, struct text *why);
// Stores the settings in the record, which has been taken.
bool backup_job_store(struct backup_job *job, struct text *why);
bool backup_job_load_state(struct backup_job *job, struct text *why);
bool backup_job_save_state(const struct backup_job *job, struct text *why);
// Before a new job is saved: all that its runs need to record a failure on a full volume.
bool backup_job_make_files(struct backup_job *job, struct text *why);

static inline struct job_vm *job_vm_at(const struct layout_list *vms, size_t index)
{
    return (struct job_vm *)vms->items + index;
}
// NULL if the list lacks it.
struct job_vm *job_vm_find(const struct layout_list *vms, const char *id);
// The same for an entry of another list, either of which may lack its ID.
struct job_vm *job_vm_find_same(const struct layout_list *vms, const struct job_vm *vm);
// NULL if the job has never begun a backup of that VM in its present place.
struct job_series *backup_job_find_series(const struct backup_job *job, const char *vm_id);
// The name of a series' directory in the place. `identity` is as in struct job_vm.
void backup_job_name_series(const struct backup_job *job, const char *identity, uint64_t number,
                            struct text *name);

// Records the event "the backup job NAME `what``detail`".
void backup_job_post(const struct backup_job *job, enum event_level level, const char *kind,
                     const char *what, const char *detail);

bool backup_job_is_running(const struct backup_job *job);
struct retention_policy backup_job_policy(const struct backup_job *job);
// Why the last run could delete no backups of some VM, or NULL.
const char *backup_job_find_hold(const struct backup_job *job);
// Records in the state, in memory, that a run begins.
void backup_job_note_run(struct backup_job *job, uint64_t now);
// The start of the interval that `now` is in.
uint64_t backup_job_period(const struct backup_job *job, uint64_t now);
// From when on it needs a successful run.
uint64_t backup_job_due_time(const struct backup_job *job, uint64_t now);
// When it is tried next, which is later after a failure.
uint64_t backup_job_next_time(const struct backup_job *job, uint64_t now);
// No host has begun it in time, or a run has lasted for longer than the interval.
bool backup_job_is_overdue(const struct backup_job *job, bool is_running, uint64_t now);
