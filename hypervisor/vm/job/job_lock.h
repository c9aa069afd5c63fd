// SPDX-License-Identifier: Apache-2.0
// The lock that every change of a VM holds, whether the VM runs or not (rule 123). It comes before
// all other locks of the VM.
//
//   VOLUME/.lunvm/jobs/vms.lock   an empty file, with a range of bytes for each VM's ID
//
// An exclusive job locks the whole range, and any other one the byte of its class. So one request
// takes the lock, and a refused one tells what is in the way. Starting, stopping and cancelling
// take none, so that they work while a job hangs.
#pragma once

#include <stdbool.h>

#include "fs/protocol/persistent_id.h"

struct text;

#define JOB_FOLDER "jobs"

enum job_class {
    JOB_EXCLUSIVE, // it changes the VM's files or its name; nothing runs beside it
    // Jobs of different classes among these run beside each other.
    JOB_SETTINGS,  // it replaces one record
    JOB_COPY,      // it takes or deletes a snapshot, or clones; several at once
    JOB_MOVE,      // it copies disks to another place
    JOB_MIGRATION, // it moves the guest's memory; the supervisor admits one at a time
    JOB_CLASSES,
};

// Zeroed, it is not held.
struct job_lock {
    bool is_held;
    int file;
    char id[PERSISTENT_ID_BYTES];
    struct job_lock *outer; // that the process has taken before
};

// `path` is on the VM's volume. With `waits`, it waits up to 30 s for a short job. False with a
// sentence in `why`, which has CODE_BUSY or CODE_MOVE_IN_PROGRESS if a job is in the way.
//
// Nothing is locked for a step of a job that this process or its parent holds. Nor for a user other
// than root, outside the volumes, or on a full volume that lacks the file.
bool job_lock_take(struct job_lock *lock, const char *path, const char *id, enum job_class class,
                   bool waits, struct text *why);
void job_lock_release(struct job_lock *lock);
#define JOB_LOCK(name)                                                                             \
    __attribute__((cleanup(job_lock_release))) struct job_lock name = {.is_held = false}

// Closes this process's descriptors of its locks: in a child that outlives the job, and before
// another host takes the job over.
void job_lock_leave_all(void);
