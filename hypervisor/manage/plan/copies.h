// SPDX-License-Identifier: Apache-2.0
// This site's copies of a plan's members, through `lunfs replicate`.
#pragma once

#include "hypervisor/manage/plan/site.h"

// An array with an object for each member: what `lunfs replicate status` says, "name", "group",
// "vm" and, of a VM whose files are here, "node" if it runs; "moved_to" and "conflict" as
// in struct plan_member. The caller releases it.
struct json_object *copies_report(const struct site *site, struct text *why);
// For an element of a report.
bool copy_has_role(struct json_object *copy, const char *role);
bool copy_check_primary(const struct site *site, const struct plan_member *member,
                        struct text *why);
// The directory of the newest whole state of a replica. False if there is none.
bool copy_find_state(const struct site *site, const struct plan_member *member,
                     struct json_object *copy, char path[PATH_MAX], struct text *why);

// Creates or updates the job that replicates the member to the other site.
bool copy_add_job(const struct site *site, const struct plan_member *member, struct text *why);
// Gives each job that this site has the member's `peer` as its target.
bool copies_redirect(const struct site *site, struct text *why);
// Takes the member to `path` on another volume. With `keeps`, a replica stays in its place.
bool copy_relocate(const struct site *site, const struct plan_member *member, const char *path,
                   bool keeps, struct text *why);
// Transfers each member that is primary here. With `overwrites`, also over a primary there.
bool copies_send(const struct site *site, bool overwrites, struct text *why);
// Before copies_hand_over: no VM outside the plan uses a file of a member (rule 75).
bool copies_check_users(const struct site *site, struct text *why);
// Makes the other site the primary of each member, after a last transfer. The VMs are off.
bool copies_hand_over(const struct site *site, struct text *why);
// Makes this site the primary of the member, without the other site.
bool copy_promote(const struct site *site, const struct plan_member *member, struct text *why);
// Lets the VMs start although the other site does not answer (rule 130).
bool copies_confirm(const struct site *site, struct text *why);
// A VM that was renamed before the plan had its ID keeps its replica, which the plan would then
// take for another member.
bool copy_check_target(const struct plan_member *member, struct json_object *copy,
                       struct text *why);
