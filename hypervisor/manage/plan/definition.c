// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/definition.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/members.h"
#include "hypervisor/manage/plan/networks.h"
#include "hypervisor/manage/plan/rehearsal.h"
#include "hypervisor/manage/plan/remote.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/vm.h"

// A VM that joins the plan while it is failed over has the recovery site's networks.
static bool check_vm(const struct site *site, const struct plan_member *member, bool is_new,
                     struct text *why)
{
    struct vm vm;
    char path[PATH_MAX];
    site_path(site, member, path);
    if (!vm_load(&vm, path, why))
        return false;
    const char *outside = vm_disks_find_foreign(&vm);
    if (outside != NULL)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "%s: its disk %s is not a file on a volume and would not be replicated; bring it "
                  "to one with `lunvm disk move`",
                  member->name, outside);
    bool is_fit = outside == NULL && (!is_new || networks_adopt(site, &vm, why)) &&
                  networks_check_mapped(site->plan, &vm, member->name, why);
    vm_unload(&vm);
    return is_fit;
}

static bool check_directory(const struct site *site, const struct plan_member *member,
                            struct text *why)
{
    char path[PATH_MAX];
    struct stat status;
    site_path(site, member, path);
    int error = lstat(path, &status) != 0 ? errno : S_ISDIR(status.st_mode) ? 0 : ENOTDIR;
    if (error != 0)
        text_fail(why, code_of_errno(error), "%s: %s", path, strerror(error));
    return error == 0;
}

// A VM stays a member under the name that it had.
static bool check_named_once(const struct site *site, const struct plan_member *member,
                             struct text *why)
{
    char path[PATH_MAX];
    site_path(site, member, path);
    for (size_t i = 0; i < site->plan->member_count; i++) {
        const struct plan_member *other = &site->plan->members[i];
        if (other != member && other->directory != NULL && strcmp(other->directory, path) == 0) {
            text_fail(why, CODE_PLAN_INVALID, "'%s' and '%s' are the same VM", other->name,
                      member->name);
            return false;
        }
    }
    return true;
}

// `earlier` is NULL for a new plan.
static bool check_members(const struct site *site, const struct plan *earlier, struct text *why)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        if (!check_directory(site, &site->plan->members[i], why) ||
            !check_named_once(site, &site->plan->members[i], why))
            return false;
    }
    CLEANUP_JSON struct json_object *report = copies_report(site, why);
    for (size_t i = 0; report != NULL && i < site->plan->member_count; i++) {
        const struct plan_member *member = &site->plan->members[i];
        struct json_object *copy = json_object_array_get_idx(report, i);
        if (!copy_has_role(copy, "none") && !copy_has_role(copy, "primary")) {
            text_fail(why, CODE_WRONG_SITE,
                      "%s is not primary here; define the plan at the site that runs the VMs",
                      member->name);
            return false;
        }
        bool is_new = earlier == NULL || !plan_has_member(earlier, member->path);
        if (member->is_vm && !check_vm(site, member, is_new, why))
            return false;
    }
    return report != NULL;
}

static void tell_dropped(const struct site *site, const struct plan *later)
{
    for (size_t i = 0; site->plan != NULL && i < site->plan->member_count; i++) {
        char path[PATH_MAX];
        site_path(site, &site->plan->members[i], path);
        const struct plan_member *member = &site->plan->members[i];
        if (later == NULL ||
            (member->directory != NULL ? !members_hold(later, later->sites[site->side].volume, path)
                                       : !plan_has_member(later, member->path)))
            site_say(site, "%s is still replicated; `lunfs replicate remove` ends that", path);
    }
}

static bool check_same_volume(const struct site *site, const struct plan *later, struct text *why)
{
    for (int side = 0; side < PLAN_SIDES; side++) {
        if (strcmp(site->plan->sites[side].volume, later->sites[side].volume) != 0) {
            text_fail(why, CODE_PLAN_INVALID,
                      "the volumes of a plan cannot be changed; delete the plan first");
            return false;
        }
    }
    return true;
}

// The jobs come before the other site gets the plan, because they check its replication settings.
static bool prepare(struct site *site, struct plan *plan, bool is_local, struct text *why)
{
    bool exists = site_exists(site->name);
    if (!plan_check_name(site->name, why) ||
        (exists && (!site_take(site, why) || !check_same_volume(site, plan, why))))
        return false;
    struct site later = *site;
    later.plan = plan;
    members_inherit(plan, site->plan, true);
    if (!site_check_volume(plan, later.side, why) ||
        (!is_local && !check_members(&later, site->plan, why)) ||
        (exists && !rehearsal_clean(site, why)))
        return false;
    for (size_t i = 0; !is_local && i < plan->member_count; i++) {
        if (!copy_add_job(&later, &plan->members[i], why))
            return false;
    }
    members_identify(&later);
    return is_local || remote_call(&later, REMOTE_DEFINE, why);
}

bool definition_store(struct site *site, struct plan *plan, bool is_local, struct text *why)
{
    if (!prepare(site, plan, is_local, why)) {
        plan_free(plan);
        return false;
    }
    tell_dropped(site, plan);
    return site_store(site, plan, site->side, why);
}

bool definition_delete(struct site *site, bool is_local, struct text *why)
{
    if (!site_take(site, why) || !rehearsal_clean(site, why))
        return false;
    if (!is_local && !remote_call(site, REMOTE_DELETE, why)) {
        text_add(why, ". With --local, only this site's copy is deleted");
        return false;
    }
    tell_dropped(site, NULL);
    return site_remove(site, why);
}
