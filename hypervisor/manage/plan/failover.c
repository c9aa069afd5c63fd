// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/failover.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/host/host_fitness.h"
#include "hypervisor/manage/plan/capacity.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/divergence.h"
#include "hypervisor/manage/plan/networks.h"
#include "hypervisor/manage/plan/power.h"
#include "hypervisor/manage/plan/rehearsal.h"
#include "hypervisor/manage/plan/remote.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/hardware/bridge.h"
#include "hypervisor/vm/vm.h"

static const char *other_name(const struct site *site)
{
    return plan_side_names[plan_other_side(site->side)];
}

// The subcommand that brings the VMs to that side.
static const char *command_for(enum plan_side side)
{
    return side == PLAN_RECOVERY ? "failover" : "failback";
}

static size_t count_role(struct json_object *report, const char *role)
{
    size_t count = 0;
    for (size_t i = 0; i < json_object_array_length(report); i++)
        count += copy_has_role(json_object_array_get_idx(report, i), role);
    return count;
}

static bool was_forced(struct json_object *report)
{
    for (size_t i = 0; i < json_object_array_length(report); i++) {
        if (strcmp(json_text(json_object_array_get_idx(report, i), "forced"), "true") == 0)
            return true;
    }
    return false;
}

// --- two primaries -------------------------------------------------------------------------------

size_t failover_tell_divergence(const struct site *site, struct json_object *own,
                                struct json_object *other)
{
    size_t count = 0;
    for (size_t i = 0; i < site->plan->member_count; i++) {
        struct json_object *here = json_object_array_get_idx(own, i),
                           *there = json_object_array_get_idx(other, i);
        TEXT(ours, PLAN_WHY_BYTES);
        TEXT(theirs, PLAN_WHY_BYTES);
        if (!divergence_exists(here, there))
            continue;
        divergence_describe(here, &ours);
        divergence_describe(there, &theirs);
        site_say(site, "%s has diverged: the %s site has changed %s, the %s site %s",
                 site->plan->members[i].name, plan_side_names[site->side], ours.bytes,
                 other_name(site), theirs.bytes);
        count++;
    }
    return count;
}

static bool check_undivided(const struct site *site, struct json_object *own,
                            struct json_object *other, struct text *why)
{
    if (failover_tell_divergence(site, own, other) == 0)
        return true;
    enum plan_side newer = was_forced(own) ? site->side : plan_other_side(site->side);
    text_fail(why, CODE_WRONG_SITE,
              "both sites have primary copies since a forced fail-over; nothing was changed. To "
              "keep the %s site's data, run `lunvm plan stop %s` at the %s site and then `lunvm "
              "plan sync %s --overwrite` at the %s site",
              plan_side_names[newer], site->name, plan_side_names[plan_other_side(newer)],
              site->name, plan_side_names[newer]);
    return false;
}

// After "rename, then restore under the old name", the plan seems to protect the restored VM.
static bool check_no_conflict(struct json_object *report, struct text *why)
{
    for (size_t i = 0; i < json_length(report); i++) {
        const char *conflict = json_string(json_at(report, i), "conflict");
        if (conflict != NULL && !copy_has_role(json_at(report, i), "replica")) {
            text_fail(why, CODE_PLAN_INVALID, "%s", conflict);
            return false;
        }
    }
    return true;
}

// --- before the VMs are shut down ----------------------------------------------------------------

static bool check_roles(const struct site *site, struct json_object *own, struct json_object *other,
                        struct text *why)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        const char *name = site->plan->members[i].name;
        struct json_object *here = json_object_array_get_idx(own, i),
                           *there = json_object_array_get_idx(other, i);
        if (copy_has_role(here, "demoting")) {
            text_fail(why, CODE_WRONG_SITE,
                      "%s is on its way to the %s site; first finish `lunvm plan %s %s` there",
                      name, other_name(site), command_for(plan_other_side(site->side)), site->name);
            return false;
        }
        if (!copy_has_role(here, "primary") && !copy_has_role(there, "primary") &&
            !copy_has_role(there, "demoting")) {
            text_fail(why, CODE_WRONG_SITE,
                      "neither site has a primary copy of %s; --force uses this site's replica",
                      name);
            return false;
        }
    }
    return true;
}

// A file in a member of the plan arrives with it.
static bool check_file(const struct site *site, const char *file, struct text *why)
{
    const char *volume = site->plan->sites[site->side].volume;
    size_t length = strlen(volume);
    if (file == NULL || access(file, F_OK) == 0 ||
        (strncmp(file, volume, length) == 0 &&
         plan_has_member(site->plan, file + length + (file[length] == '/'))))
        return true;
    text_fail(why, CODE_NO_FILE, "it needs %s, which this host does not have", file);
    return false;
}

static bool check_bridges(const struct site *site, const struct vm *vm, struct text *why)
{
    const struct plan_network *pairs[MACHINE_CARDS_MAX];
    if (!networks_find(site->plan, vm, pairs, why))
        return false;
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        struct card_options card = {.tap = NULL};
        struct bridge bridge;
        char network[PLAN_NETWORK_BYTES];
        if (pairs[i] == NULL)
            continue;
        text_copy(network, sizeof(network), pairs[i]->at[site->side]);
        if (!plan_connect_nic(&card, network, why) ||
            (card.tap == NULL && !bridge_find(&bridge, card.bridge, card.vlan, why)))
            return false;
    }
    return true;
}

static bool check_vm(const struct site *site, const struct vm *vm, struct text *why)
{
    const struct boot_options *boot = &vm->machine.boot;
    const char *outside = vm_disks_find_foreign(vm);
    if (outside != NULL)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "its disk %s is not a file on a volume, and is not replicated", outside);
    else if (vm_is_saved(vm))
        text_fail(why, CODE_VM_SAVED,
                  "it is saved, and its memory would be lost; restore it first");
    else
        return networks_check_mapped(site->plan, vm, "it", why) && check_bridges(site, vm, why) &&
               check_file(site, boot->kernel, why) && check_file(site, boot->initrd, why) &&
               check_file(site, boot->firmware, why) && host_fitness_check_hardware(vm, why);
    return false;
}

static bool check_replica(const struct site *site, const struct plan_member *member,
                          struct json_object *copy, struct text *why)
{
    struct vm vm;
    char state[PATH_MAX];
    TEXT(problem, PLAN_WHY_BYTES);
    bool is_fit =
        copy_find_state(site, member, copy, state, &problem) && vm_load(&vm, state, &problem);
    if (is_fit) {
        is_fit = check_vm(site, &vm, &problem);
        for (unsigned drive = 0; drive < MACHINE_CDROMS_MAX; drive++) {
            TEXT(absence, PLAN_WHY_BYTES);
            if (!check_file(site, vm.machine.cdroms[drive].file, &absence))
                site_warn(site, "%s will start with an empty drive: %s", member->name,
                          absence.bytes);
        }
        vm_unload(&vm);
    }
    if (!is_fit)
        text_fail(why, problem.code, "%s could not run at this site: %s", member->name,
                  problem.bytes);
    return is_fit;
}

static bool check_no_stray(const struct site *site, const struct plan_member *member,
                           struct json_object *copy, struct text *why)
{
    char path[PATH_MAX];
    const char *stray = json_text(copy, "stray");
    site_path(site, member, path);
    if (*stray != '\0')
        text_fail(why, CODE_EXISTS, "the replica of %s must have no files; move %s/%s away",
                  member->name, path, stray);
    return *stray == '\0';
}

bool failover_check_replicas(const struct site *site, struct text *why)
{
    CLEANUP_JSON struct json_object *report = copies_report(site, why);
    bool is_fit = report != NULL;
    for (size_t i = 0; is_fit && i < site->plan->member_count; i++) {
        struct json_object *copy = json_object_array_get_idx(report, i);
        const struct plan_member *member = &site->plan->members[i];
        is_fit = check_no_stray(site, member, copy, why) &&
                 (!member->is_vm || !copy_has_role(copy, "replica") ||
                  check_replica(site, member, copy, why));
    }
    return is_fit && capacity_check(site, report, why);
}

// --- when the members are here -------------------------------------------------------------------

// A saved state describes the other site's disks.
static bool discard_saved_state(const struct site *site, const struct plan_member *member,
                                struct text *why)
{
    struct vm vm;
    char path[PATH_MAX];
    site_path(site, member, path);
    if (!vm_load(&vm, path, why))
        return false;
    bool are_here = true;
    if (vm_is_saved(&vm) && !networks_are_at(&vm, site->side, &are_here, why)) {
        vm_unload(&vm);
        return false;
    }
    bool is_stale = !are_here;
    bool is_done = !is_stale || vm_remove_file(&vm, VM_STATE);
    if (!is_done)
        text_fail(why, code_of_errno(errno), "%s/" VM_STATE ": %s", path, strerror(errno));
    else if (is_stale)
        site_warn(site, "%s was saved at the other site, and boots without its memory",
                  member->name);
    vm_unload(&vm);
    return is_done;
}

// A member that fails does not keep the others down.
static bool settle_and_start(const struct site *site, struct text *why)
{
    CLEANUP_PATHS struct paths reported = {.count = 0};
    TEXT(problems, PLAN_WHY_BYTES);
    for (size_t i = 0; i < site->plan->member_count; i++) {
        const struct plan_member *member = &site->plan->members[i];
        TEXT(problem, PLAN_WHY_BYTES);
        if (!copy_check_primary(site, member, &problem) ||
            (member->is_vm && (!discard_saved_state(site, member, &problem) ||
                               !power_prepare(site, member, &problem))) ||
            !copy_add_job(site, member, &problem)) {
            TEXT(cause, PLAN_WHY_BYTES);
            text_add(&cause, "%s: %s", member->name, problem.bytes);
            paths_add(&reported, cause.bytes);
            text_fail(&problems, code_or(&problem, CODE_PLAN), "%s%s",
                      problems.length > 0 ? ". " : "", cause.bytes);
        }
    }
    if (power_start_in_order(site, power_start, &reported, &problems) && problems.length == 0)
        return true;
    text_fail(why, problems.code, "%s. Correct that, and repeat the command", problems.bytes);
    return false;
}

// --- the commands --------------------------------------------------------------------------------

bool failover_planned(const struct site *site, bool is_dry_run, struct text *why)
{
    CLEANUP_JSON struct json_object *own = copies_report(site, why);
    CLEANUP_JSON struct json_object *other = own != NULL ? remote_report(site, own, why) : NULL;
    if (own != NULL && other == NULL && why->code != CODE_OTHER_RELEASE)
        text_add(why, ". If that site is lost, use --force");
    if (other == NULL || !check_undivided(site, own, other, why) ||
        !check_no_conflict(other, why) || !check_roles(site, own, other, why) ||
        (!is_dry_run && !rehearsal_clean(site, why)))
        return false;
    if (count_role(other, "primary") > 0 &&
        (!remote_call(site, REMOTE_SEND, why) || !failover_check_replicas(site, why)))
        return false;
    if (is_dry_run)
        return remote_call(site, REMOTE_CHECK, why);
    if (count_role(other, "primary") + count_role(other, "demoting") > 0 &&
        !remote_call(site, REMOTE_RELEASE, why)) {
        text_add(why, ". Nothing is lost, but VMs may be off: repeat the command");
        return false;
    }
    return settle_and_start(site, why);
}

static void promote(const struct site *site, const struct plan_member *member,
                    struct json_object *copy)
{
    TEXT(problem, PLAN_WHY_BYTES);
    if (!copy_promote(site, member, &problem))
        site_warn(site, "%s cannot be promoted: %s", member->name, problem.bytes);
    else
        site_say(site, "%s: promoted the state from %s s ago", member->name,
                 json_text(copy, "age_seconds"));
}

static bool check_all_primary(const struct site *site, struct json_object *report, struct text *why)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        if (!copy_has_role(json_object_array_get_idx(report, i), "primary")) {
            text_fail(why, CODE_WRONG_SITE, "%s is not primary at this site",
                      site->plan->members[i].name);
            return false;
        }
    }
    return true;
}

bool failover_forced(const struct site *site, struct text *why)
{
    CLEANUP_JSON struct json_object *before = copies_report(site, why);
    TEXT(problem, PLAN_WHY_BYTES);
    if (before == NULL)
        return false;
    // The site that was left behind must not power off the VMs that have replaced its own.
    if (count_role(before, "primary") == site->plan->member_count && !was_forced(before))
        return failover_start(site, false, why);
    if (!rehearsal_clean_urgently(site, why))
        return false;
    for (size_t i = 0; i < site->plan->member_count; i++) {
        if (!copy_has_role(json_object_array_get_idx(before, i), "primary"))
            promote(site, &site->plan->members[i], json_object_array_get_idx(before, i));
    }
    CLEANUP_JSON struct json_object *after = copies_report(site, why);
    if (after == NULL ||
        (count_role(after, "primary") == 0 && !check_all_primary(site, after, why)))
        return false;
    if (!remote_call(site, REMOTE_POWER_OFF, &problem))
        site_warn(site, "the VMs may still run at the %s site, or restart there: %s",
                  other_name(site), problem.bytes);
    return settle_and_start(site, why);
}

bool failover_start(const struct site *site, bool ignores_other_site, struct text *why)
{
    CLEANUP_JSON struct json_object *own = copies_report(site, why);
    TEXT(problem, PLAN_WHY_BYTES);
    if (own == NULL)
        return false;
    if (!check_all_primary(site, own, why)) {
        text_add(why, "; `lunvm plan %s %s` brings it here", command_for(site->side), site->name);
        if (count_role(own, "primary") > 0)
            text_add(why,
                     ". To finish an interrupted move to the %s site instead, repeat `lunvm plan "
                     "%s %s` there",
                     other_name(site), command_for(plan_other_side(site->side)), site->name);
        return false;
    }
    CLEANUP_JSON struct json_object *other =
        ignores_other_site ? NULL : remote_report(site, own, &problem);
    if (problem.code == CODE_OTHER_RELEASE) { // it is up, so it may well run the VMs
        text_fail(why, problem.code, "%s", problem.bytes);
        return false;
    }
    if (other == NULL && !ignores_other_site)
        site_warn(site, "cannot tell whether the VMs run elsewhere: %s", problem.bytes);
    return (other == NULL || check_undivided(site, own, other, why)) &&
           (!ignores_other_site || copies_confirm(site, why)) && settle_and_start(site, why);
}

static bool check_other_idle(const struct site *site, struct json_object *other, struct text *why)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        const char *node = json_text(json_object_array_get_idx(other, i), "node");
        if (node[0] != '\0') {
            text_fail(why, CODE_WRONG_SITE,
                      "%s is running on %s at the %s site; run `lunvm plan stop %s` there first",
                      site->plan->members[i].name, node, other_name(site), site->name);
            return false;
        }
    }
    return true;
}

static bool check_replicated(const struct site *site, struct json_object *own,
                             struct json_object *other, struct text *why)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        if (copy_has_role(json_at(own, i), "none") &&
            !copy_has_role(json_at(other, i), "primary")) {
            text_fail(why, CODE_PLAN_INVALID, "%s is not replicated; define the plan again",
                      site->plan->members[i].name);
            return false;
        }
    }
    return true;
}

bool failover_sync(const struct site *site, bool overwrites, struct text *why)
{
    CLEANUP_JSON struct json_object *own = copies_report(site, why);
    if (own == NULL)
        return false;
    if (count_role(own, "primary") == 0) {
        text_fail(why, CODE_WRONG_SITE,
                  "this site has only replicas; run the command at the %s site", other_name(site));
        return false;
    }
    CLEANUP_JSON struct json_object *other = remote_report(site, own, why);
    if (other == NULL ||
        !(overwrites ? check_other_idle(site, other, why) : check_undivided(site, own, other, why)))
        return false;
    bool has_diverged = overwrites && failover_tell_divergence(site, own, other) > 0;
    // This powers nothing off, but cancels the restarts that Pacemaker has pending there.
    if ((has_diverged && !remote_call(site, REMOTE_POWER_OFF, why)) ||
        !copies_send(site, overwrites, why))
        return false;
    if (has_diverged)
        site_say(site, "the %s site keeps its replaced files in the snapshots replaced-*",
                 other_name(site));
    return check_no_conflict(own, why) && check_replicated(site, own, other, why);
}
