// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/copies.h"

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/manage/plan/members.h"
#include "hypervisor/manage/plan/power.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { ARGUMENTS_MAX = 16, SIZE_BYTES = 32 };

// `option` may be NULL.
static struct json_object *replicate(const struct site *site, const struct plan_member *member,
                                     const char *subcommand, const char *option, struct text *why)
{
    char path[PATH_MAX];
    site_path(site, member, path);
    return plan_child_ask(CHILD_ARGUMENTS("lunfs", "replicate", subcommand, path, "--json", option),
                          why);
}

// --- reports -------------------------------------------------------------------------------------

static struct json_object *describe(const struct site *site, const struct plan_member *member,
                                    struct text *why)
{
    char path[PATH_MAX];
    struct vm_runner runner = {.is_running = false};
    site_path(site, member, path);
    bool is_here = member->is_vm && !member->is_lost;
    struct json_object *copy = !is_here || power_find_runner(path, &runner, why)
                                   ? replicate(site, member, "status", NULL, why)
                                   : NULL;
    if (copy == NULL)
        return NULL;
    // Its files are gone, but the other site may not have been promoted yet.
    if (json_text(copy, "handover")[0] != '\0')
        json_add_text(copy, "role", "demoting");
    json_add_text(copy, "name", member->name);
    json_add_flag(copy, "vm", member->is_vm);
    if (member->directory != NULL)
        json_add_text(copy, "moved_to", member->directory);
    if (member->conflict != NULL)
        json_add_text(copy, "conflict", member->conflict);
    if (is_here)
        json_add_text(copy, "node", runner.is_running ? runner.node : NULL);
    return copy;
}

struct json_object *copies_report(const struct site *site, struct text *why)
{
    const struct plan *plan = site->plan;
    const struct plan_group *group = plan->groups;
    CLEANUP_JSON struct json_object *report = json_object_new_array();
    for (size_t i = 0; i < plan->member_count; i++) {
        struct json_object *copy = describe(site, &plan->members[i], why);
        if (copy == NULL)
            return NULL;
        group += i == group->end;
        json_add_text(copy, "group", group->name);
        json_object_array_add(report, copy);
    }
    return json_object_get(report);
}

bool copy_has_role(struct json_object *copy, const char *role)
{
    return strcmp(json_text(copy, "role"), role) == 0;
}

bool copy_check_primary(const struct site *site, const struct plan_member *member, struct text *why)
{
    CLEANUP_JSON struct json_object *copy = replicate(site, member, "status", NULL, why);
    bool is_stranger = member->is_lost && access(json_text(copy, "directory"), F_OK) == 0;
    bool is_primary = copy_has_role(copy, "primary") && !is_stranger;
    if (copy != NULL && !is_primary)
        text_fail(why, CODE_WRONG_SITE, "this site has no primary copy of it");
    return is_primary;
}

bool copy_check_target(const struct plan_member *member, struct json_object *copy, struct text *why)
{
    const char *target = json_text(copy, "target");
    if (!member->is_vm || (member->id[0] != '\0' && !member->is_lost) ||
        !copy_has_role(copy, "primary") || *target == '\0' ||
        strcmp(basename(target), basename(member->path)) == 0)
        return true;
    text_fail(why, CODE_PLAN_INVALID,
              "%s is replicated to %s, where the plan does not look for it; give the VM that name "
              "again",
              member->name, target);
    return false;
}

bool copy_find_state(const struct site *site, const struct plan_member *member,
                     struct json_object *copy, char path[PATH_MAX], struct text *why)
{
    const char *state = json_text(copy, "state");
    char directory[PATH_MAX];
    struct text text;
    if (state[0] == '\0') {
        text_fail(why, CODE_WRONG_SITE, "%s has not been replicated to this site yet",
                  member->name);
        return false;
    }
    site_path(site, member, directory);
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s/" MACHINE_SNAPSHOTS "/%s", directory, state);
    return true;
}

// --- changes -------------------------------------------------------------------------------------

// The directory in its job's target, or "".
static const char *target_of(struct json_object *copy)
{
    const char *colon = strchr(json_text(copy, "target"), ':');
    return colon != NULL ? colon + 1 : "";
}

// The other site may have renamed the VM. Unless that site has answered, the job stays as it is.
static void add_peer(const struct site *site, const struct plan_member *member, struct text *target)
{
    TEXT(ignored, 1); // adding the job says why
    CLEANUP_JSON struct json_object *copy = member->peer == NULL && member->id[0] != '\0'
                                                ? replicate(site, member, "status", NULL, &ignored)
                                                : NULL;
    const char *known = member->peer != NULL ? member->peer : target_of(copy);
    if (*known != '\0')
        text_add(target, ":%s", known);
    else
        text_add(target, ":%s/%s", site->plan->sites[plan_other_side(site->side)].volume,
                 member->path);
}

bool copy_add_job(const struct site *site, const struct plan_member *member, struct text *why)
{
    const struct plan *plan = site->plan;
    const struct plan_address *other = &plan->sites[plan_other_side(site->side)];
    const char *const options[][2] = {{"--interval", plan->interval},
                                      {"--keep", plan->keep},
                                      {"--bandwidth", plan->bandwidth},
                                      {"--ssh-config", other->ssh_config}};
    char path[PATH_MAX];
    TEXT(target, 2 * PATH_MAX);
    site_path(site, member, path);
    if (other->user != NULL)
        text_add(&target, "%s@", other->user);
    for (size_t i = 0; i < other->host_count; i++)
        text_add(&target, "%s%s", i > 0 ? "," : "", other->hosts[i]);
    add_peer(site, member, &target);
    const char *arguments[ARGUMENTS_MAX] = {"lunfs", "replicate", "add", path, target.bytes};
    const char **next = arguments;
    while (*next != NULL)
        next++;
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (options[i][1] != NULL) {
            *next++ = options[i][0];
            *next++ = options[i][1];
        }
    }
    return plan_child_run(arguments, why);
}

static bool transfer(const struct site *site, const struct plan_member *member, bool overwrites,
                     struct text *why)
{
    TEXT(size, SIZE_BYTES);
    CLEANUP_JSON struct json_object *result =
        replicate(site, member, "run", overwrites ? "--overwrite" : NULL, why);
    if (result == NULL)
        return false;
    text_add_size(&size, json_number(result, "sent_bytes"));
    site_say(site, "%s: sent %s", member->name, size.bytes);
    return true;
}

// A fail-over that was killed may have promoted a member without giving it its job.
static bool ensure_job(const struct site *site, const struct plan_member *member,
                       struct json_object *copy, struct text *why)
{
    bool is_right = member->peer != NULL ? strcmp(target_of(copy), member->peer) == 0
                                         : json_text(copy, "target")[0] != '\0';
    return is_right || copy_add_job(site, member, why);
}

// A replica that was primary before has kept its job, which a forced fail-over would use.
bool copies_redirect(const struct site *site, struct text *why)
{
    CLEANUP_JSON struct json_object *report = copies_report(site, why);
    for (size_t i = 0; i < json_length(report); i++) {
        struct json_object *copy = json_at(report, i);
        if (*target_of(copy) != '\0' && !ensure_job(site, &site->plan->members[i], copy, why))
            return false;
    }
    return report != NULL;
}

bool copy_relocate(const struct site *site, const struct plan_member *member, const char *path,
                   bool keeps, struct text *why)
{
    char old[PATH_MAX];
    site_path(site, member, old);
    return plan_child_run(
        CHILD_ARGUMENTS("lunfs", "replicate", "relocate", old, path, keeps ? "--keep" : NULL), why);
}

bool copies_send(const struct site *site, bool overwrites, struct text *why)
{
    CLEANUP_JSON struct json_object *report = copies_report(site, why);
    bool is_done = report != NULL;
    // A member that fails must not leave the others unprotected.
    for (size_t i = 0; report != NULL && i < site->plan->member_count; i++) {
        const struct plan_member *member = &site->plan->members[i];
        struct json_object *copy = json_object_array_get_idx(report, i);
        TEXT(problem, PLAN_WHY_BYTES);
        if (!copy_has_role(copy, "primary") || (copy_check_target(member, copy, &problem) &&
                                                ensure_job(site, member, copy, &problem) &&
                                                transfer(site, member, overwrites, &problem)))
            continue;
        text_fail(why, problem.code, "%s%s", is_done ? "" : "; ", problem.bytes);
        is_done = false;
    }
    return is_done;
}

struct volume_of_plan {
    const struct plan *plan;
    const char *path; // real
};

static bool stays_behind(const void *context, const struct vm_use *use)
{
    const struct volume_of_plan *volume = context;
    CLEANUP_FREE char *vm = realpath(use->vm, NULL);
    TEXT(file, 2 * PATH_MAX);
    text_add(&file, "%s/%s", volume->path, use->below);
    return (vm == NULL || !members_hold(volume->plan, volume->path, vm)) &&
           members_hold(volume->plan, volume->path, file.bytes);
}

bool copies_check_users(const struct site *site, struct text *why)
{
    const char *named = site->plan->sites[site->side].volume;
    CLEANUP_FREE char *real = realpath(named, NULL);
    const struct volume_of_plan volume = {site->plan, real != NULL ? real : named};
    const struct vm_uses_query query = {
        .path = volume.path, .counts = stays_behind, .context = &volume};
    return vm_uses_check_none(&query, why);
}

bool copies_hand_over(const struct site *site, struct text *why)
{
    CLEANUP_JSON struct json_object *report = copies_report(site, why);
    for (size_t i = 0; report != NULL && i < site->plan->member_count; i++) {
        const struct plan_member *member = &site->plan->members[i];
        struct json_object *copy = json_object_array_get_idx(report, i);
        if (!copy_has_role(copy, "primary") && !copy_has_role(copy, "demoting"))
            continue;
        CLEANUP_JSON struct json_object *result =
            replicate(site, member, "handover", "--ignore-vms", why);
        if (result == NULL)
            return false;
        site_say(site, "%s: handed over to the %s site", member->name,
                 plan_side_names[plan_other_side(site->side)]);
    }
    return report != NULL;
}

bool copy_promote(const struct site *site, const struct plan_member *member, struct text *why)
{
    CLEANUP_JSON struct json_object *result = replicate(site, member, "promote", "--force", why);
    return result != NULL;
}

bool copies_confirm(const struct site *site, struct text *why)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        CLEANUP_JSON struct json_object *result =
            replicate(site, &site->plan->members[i], "check", "--force", why);
        if (result == NULL)
            return false;
    }
    return true;
}
