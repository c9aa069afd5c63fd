// SPDX-License-Identifier: Apache-2.0
// All that is kept for a VM outside its directory, when it is renamed, moved or deleted: its
// dependents (hypervisor/manage/dependents), and the replication that lunfs keeps on its volume.
// Its snapshot schedules are in the store, and have nothing to follow. Each goes by the VM's ID and
// finds it by itself, so a failure after the change is only a warning. What returns false has put
// its causes into `why`.
#pragma once

#include <stdbool.h>

#include "fs/protocol/persistent_id.h"

struct json_object;
struct remarks;
struct text;
struct vm;

// False if the VM certainly has no replication job.
bool jobs_may_replicate(const char *directory);
// Before a start (rule 130): false with CODE_WRONG_SITE if the other site has taken the VM over,
// and with CODE_SITE_UNCONFIRMED if that is likely enough.
bool jobs_check_site(const char *directory, const struct remarks *remarks, struct text *why);
// Its steps. The answer is that of `lunfs replicate check` with `option`, which may be NULL. It is
// the caller's, or NULL.
struct json_object *jobs_ask_site(const char *directory, const char *option);
bool jobs_judge_site(const char *directory, struct json_object *answer,
                     const struct remarks *remarks, struct text *why);
// Before the change: takes over the jobs that an earlier release has set up.
bool jobs_prepare(const struct vm *vm, struct text *why);
// A job of a folder above the VM cannot follow it. False if the VM would have no such job in
// `target`.
bool jobs_check_folders(const struct vm *vm, const char *target, struct text *why);
// A protected VM changes only while Pacemaker can be told, and could restart it in `target`.
bool jobs_check_protection(const struct vm *vm, const char *target, struct text *why);
// The VM that was in `from` is now in `to`.
bool jobs_follow(const char *from, const char *to, bool skips_ha, struct text *why);
// A move that was killed after its commit leaves the VM's replication on the old volume until it is
// due, and its resource names that volume until it runs. Returns an object with the former
// directory for each ID that `mount` has left behind in this way, which the caller releases; or
// NULL.
struct json_object *jobs_list_left(const char *mount, bool skips_ha, struct text *why);

struct jobs_owner {
    const char *directory, *volume;
    struct persistent_id id;
    bool has_untied; // the jobs of that path which name no ID are its own too
};
// The VM has been deleted. Its replica stays at the other site, and in the trash it keeps its
// schedules.
bool jobs_drop(const struct jobs_owner *owner, struct text *why);
