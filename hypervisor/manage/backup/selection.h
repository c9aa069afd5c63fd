// SPDX-License-Identifier: Apache-2.0
// The VMs of a backup job. A VM is known by its ID (rule 99), which a rename and a move keep, and
// which neither a clone, a new VM of the same name nor the VM on a copy of the volume has. What
// returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/backup/job.h"
#include "hypervisor/vm/vm_labels.h"

struct candidate {
    struct persistent_id id;
    char *directory;
    struct vm_labels labels;
    char *problem; // why its labels cannot be read, or NULL
};

// Empty when zeroed.
struct candidates {
    struct candidate *each;
    size_t count;
};

void selection_release(struct candidates *all);
#define CANDIDATES(name)                                                                           \
    __attribute__((cleanup(selection_release))) struct candidates name = {.count = 0}

bool selection_add(struct candidates *all, const char *directory, struct text *why);
// The same for a VM as a user names it.
bool selection_add_named(struct candidates *vms, const char *name, struct text *why);
// Adds those of all volumes.
bool selection_survey(struct candidates *all, struct text *why);
// NULL if none has this ID.
struct candidate *selection_find(const struct candidates *all, const char *id);
// Updates its directory, for a run takes hours. False if the VM is gone.
bool selection_locate(struct candidate *vm, struct text *why);

// Release 0.3.0 has recorded only the `first` of an ID, which the VM on a copy of the volume has
// too. Whether this VM is the one that it has meant, and that was in `directory` then.
bool selection_is_meant(const struct candidate *vm, const char *directory);
// Gives each of the struct job_vm its ID and its present directory, if it is among the candidates.
// Returns whether that has changed any.
bool selection_settle(const struct layout_list *vms, const struct candidates *all);
// Fills a new struct job_vm.
void selection_describe(const struct candidate *vm, struct job_vm *entry);

// Whether the job chooses by tag or folder.
bool selection_needs_labels(const struct job_settings *settings);
// The settings' VMs have been settled. A folder includes those below it. An exclusion outranks all.
bool selection_includes(const struct job_settings *settings, const struct candidate *vm);
