// SPDX-License-Identifier: Apache-2.0
// The record that a VM is meant to have backups: an extended attribute of its directory.
//
//   trusted.lunvm.backup-job = "VM-ID JOB"      without JOB: it is meant to have none
//
// It outlives the job, and goes with the VM to another volume or site. A clone has another ID, so
// the mark says nothing about it. Needs root.
#pragma once

#include "hypervisor/store/record.h"

struct vm_glance;

struct backup_mark {
    char vm_id[PERSISTENT_ID_BYTES];
    char job[RECORD_NAME_BYTES];
    bool is_set;
};

// Both return false with one sentence in `why`. `job` may be empty.
// For many VMs, `glance` saves requests. It may be NULL.
bool backup_mark_read(const char *directory, struct vm_glance *glance, struct backup_mark *mark,
                      struct text *why);
bool backup_mark_write(const char *directory, const char *job, struct text *why);
// For a VM that was restored from a backup. `about` is what that says of itself, or its catalog, or
// NULL. A copy takes over only in the original's directory. A failure is added to `warnings`.
void backup_mark_restored(const char *directory, struct json_object *about, bool is_copy,
                          struct paths *warnings);
