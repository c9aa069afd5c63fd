// SPDX-License-Identifier: Apache-2.0
// A plan as one of its two sites has it. Each site keeps a copy, so either works alone:
//
//   VOLUME/.lunvm/plans/NAME/plan.json   {"site": "protected" or "recovery", "plan": {...},
//                                         "vms": {PATH: {"id", "directory"}}} (members.h)
//                            lock        held by the command that works on the plan
//                            test/       the clones of a test, laid out as on the volume
//
// There is no record of a fail-over's progress. Every step finds its work from the roles of the
// directories (lunfs replicate), so a command that was killed is simply run again.
//
// In this folder, what returns false or NULL has put one sentence into `why`.
#pragma once

#include <json-c/json.h>
#include <limits.h>

#include "hypervisor/manage/plan/plan.h"

struct paths;

typedef void site_printer(const char *sentence);

struct site {
    const char *name; // of the plan
    struct plan *plan;
    enum plan_side side;
    const char *volume; // of site_take_on, or NULL
    char folder[PATH_MAX];
    int lock;            // -1: not held
    site_printer *print; // may be NULL
};

// Makes `site` ready for the other functions, without a plan.
void site_init(struct site *site, const char *name, site_printer *print);
void site_deinit(struct site *site);
#define CLEANUP_SITE __attribute__((cleanup(site_deinit)))

// Adds the names of the plans on the mounted volumes.
bool site_list(struct paths *names, struct text *why);
// Also true if that cannot be told.
bool site_exists(const char *name);
// Only the first leaves the VMs where they were last.
bool site_read(struct site *site, struct text *why);
bool site_load(struct site *site, struct text *why);
// Waits up to a minute for another command, and loads the plan. Refused on a copy of a volume.
bool site_take(struct site *site, struct text *why);
// The same for the plan that this volume has, whatever the others have.
bool site_take_on(struct site *site, const char *volume, struct text *why);
// Stores `plan`, which it takes over in any case, and locks it. An existing plan has been taken.
bool site_store(struct site *site, struct plan *plan, enum plan_side side, struct text *why);
// Looks for the VMs again, and stores what is new, if it can. The plan has been taken.
void site_follow(struct site *site);
bool site_remove(struct site *site, struct text *why);

// Whether the volume that the plan names for that side is mounted on this host.
bool site_check_volume(const struct plan *plan, enum plan_side side, struct text *why);
// Where the plan's file has the member at this site; and where it is.
void site_name_path(const struct site *site, const struct plan_member *member, char path[PATH_MAX]);
void site_path(const struct site *site, const struct plan_member *member, char path[PATH_MAX]);
// Reports progress to the administrator.
void site_say(const struct site *site, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// The same with the label "warning: ", and recorded (fs/protocol/command_warning.h).
void site_warn(const struct site *site, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// Replaces the file atomically and durably.
bool site_write_json(const char *path, struct json_object *value, struct text *why);
