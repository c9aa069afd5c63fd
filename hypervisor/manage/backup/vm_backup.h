// SPDX-License-Identifier: Apache-2.0
// One backup of one VM by a job. Each step can be cut off, and the next backup cleans up:
//
//   announce the ID ─► snapshot ─► write it ─► read it back ─► enter it into the catalog
//                                    ─► delete expired backups ─► delete the job's older snapshots
//
// The newest snapshot stays as the base of the next increment. The caller holds the job's lock.
// False with one sentence in `why`.
#pragma once

#include <stddef.h>

#include "hypervisor/manage/backup/selection.h"

struct host_clocks;
struct repository;
struct stop_request;

struct vm_backup {
    struct backup_job *job;
    struct repository *repository;
    struct candidate *vm;
    struct job_vm *result; // the VM in the job's state
    bool wants_full;
    struct stop_request *stop;
    struct host_clocks *clocks;
    struct json_object *made; // the new entry of the catalog, or NULL; the caller's
    struct text *leftover;    // gets why a file or a snapshot was not deleted, which is no failure
    size_t lost_count;        // of older backups whose damage the catalog did not know
    size_t found_count;       // of those that the catalog did not know at all
    size_t deleted_count;
    bool has_found_strangers; // its series has another cluster's backups, so it has begun a new one
};

// It can fail after the backup was made, as when an older one is found damaged.
bool vm_backup_make(struct vm_backup *backup, struct text *why);
// Only deletes the backups that have expired already, and what earlier runs have left.
bool vm_backup_prune(struct vm_backup *backup, struct text *why);
