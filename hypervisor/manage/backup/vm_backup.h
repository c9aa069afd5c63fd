// SPDX-License-Identifier: Apache-2.0
// One backup of one VM by a job. Each step can be cut off, and the next backup cleans up:
//
//   announce the ID ─► snapshot ─► write the file ─► read it back ─► enter it into the catalog
//                                    ─► delete expired chains ─► delete the job's older snapshots
//
// The newest snapshot stays as the base of the next increment. The caller holds the job's lock.
// False with one sentence in `why`.
#pragma once

#include <stddef.h>

#include "hypervisor/manage/backup/selection.h"

struct stop_request;

struct vm_backup {
    struct backup_job *job;
    const struct json_folder *place;
    struct candidate *vm;
    struct job_vm *result; // the VM in the job's state
    bool wants_full;
    struct stop_request *stop;
    struct json_object *made; // the new entry of the catalog, or NULL; the caller's
    struct text *leftover;    // gets why a file or a snapshot was not deleted, which is no failure
    size_t lost_count; // of older files that it was the first to find missing or of another size
    bool has_found_strangers; // its series has another cluster's backups, so it has begun a new one
};

// It can fail after the backup was made, as when an older one is found damaged.
bool vm_backup_make(struct vm_backup *backup, struct text *why);
// Deletes the job's snapshots of a VM, except `kept` unless that is NULL. It goes on after a
// failure, and reports the first.
bool vm_backup_drop_snapshots(const struct job_settings *settings, const struct candidate *vm,
                              const char *kept, struct text *why);
