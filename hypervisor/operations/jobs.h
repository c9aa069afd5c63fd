// SPDX-License-Identifier: Apache-2.0
// All that is kept for a VM outside its directory, when it is renamed, moved or deleted: its
// dependents (hypervisor/manage/dependents), and the snapshot schedules and the replication that
// lunfs keeps. Each goes by the VM's ID and finds it by itself, so a failure after the change is
// only a warning. What returns false has put its causes into `why`.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;
struct vm;

// Before the change: ties the jobs that an earlier release has set up to the VM's ID.
bool jobs_prepare(const struct vm *vm, struct text *why);
// A job of a folder above the VM cannot follow it. False if the VM would have no such job in
// `target`.
bool jobs_check_folders(const struct vm *vm, const char *target, struct text *why);
// A protected VM changes only while Pacemaker can be told, and could restart it in `target`.
bool jobs_check_protection(const struct vm *vm, const char *target, struct text *why);
// The VM that was in `from` is now in `to`.
bool jobs_follow(const char *from, const char *to, bool skips_ha, struct text *why);
// A move that was killed after its commit leaves the VM's jobs on the old volume until they are
// due, and its resource names that volume until it runs. Returns an object with the former
// directory for each ID that `mount` has left behind in this way, which the caller releases; or
// NULL.
struct json_object *jobs_list_left(const char *mount, bool skips_ha, struct text *why);

struct jobs_owner {
    const char *directory, *id;
    bool has_untied; // the jobs of that path which name no ID are its own too
};
// The VM has been deleted. Its replica stays at the other site.
bool jobs_drop(const struct jobs_owner *owner, struct text *why);
