// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/members.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/store/layout.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/vm.h"

static bool has_id(const char *directory, const char *id)
{
    struct persistent_id found;
    return persistent_id_read_path(directory, &found) == 0 && strcmp(found.text, id) == 0;
}

// A replica has no files of its own.
static bool is_vm(const char *directory)
{
    TEXT(description, PATH_MAX + sizeof(VM_DESCRIPTION));
    text_add(&description, "%s/" VM_DESCRIPTION, directory);
    return access(description.bytes, F_OK) == 0;
}

// The plan may name its volume by a link.
static bool is_same_place(const char *one, const char *other)
{
    CLEANUP_FREE char *first = realpath(one, NULL);
    CLEANUP_FREE char *second = realpath(other, NULL);
    return first != NULL && second != NULL && strcmp(first, second) == 0;
}

static void take_id_of(struct plan_member *member, const char *directory)
{
    struct persistent_id id;
    if (persistent_id_read_path(directory, &id) == 0)
        text_copy(member->id, sizeof(member->id), id.text);
}

// --- finding them --------------------------------------------------------------------------------

// The directory of each VM of the plan's volume, by its ID. Another volume may hang in a disaster.
static struct json_object *survey(const struct site *site)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    struct json_object *directories = json_object_new_object();
    TEXT(ignored, 1); // the steps say what is wrong with the volume
    vm_search(site->plan->sites[site->side].volume, &all, &ignored);
    for (size_t i = 0; i < all.count; i++) {
        struct persistent_id id;
        if (persistent_id_read_path(all.each[i], &id) == 0)
            json_add_text(directories, id.text, all.each[i]);
    }
    return directories;
}

// A VM that took another's name before the upgrade has another replica.
static bool is_replicated_as(const struct plan_member *member, const char *directory)
{
    TEXT(ignored, 1); // the report says why
    CLEANUP_JSON struct json_object *copy =
        access(directory, F_OK) == 0
            ? plan_child_ask(CHILD_ARGUMENTS("lunfs", "replicate", "status", directory, "--json"),
                             &ignored)
            : NULL;
    const char *target = json_text(copy, "target");
    return copy != NULL && strcmp(json_text(copy, "role"), "none") != 0 &&
           (*target == '\0' || !is_vm(directory) ||
            strcmp(basename(target), basename(member->path)) == 0);
}

// `directory` is where it was last, and becomes where it is. A VM comes before a replica with its
// ID, which a forced fail-over can have left under the old name.
static bool find(const struct site *site, const struct plan_member *member,
                 char directory[PATH_MAX], struct json_object **vms)
{
    bool is_there = has_id(directory, member->id);
    if (is_there && is_vm(directory))
        return true;
    *vms = *vms != NULL ? *vms : survey(site);
    const char *found = json_string(*vms, member->id);
    if (found != NULL)
        text_copy(directory, PATH_MAX, found);
    return found != NULL || is_there;
}

static bool locate(const struct site *site, struct plan_member *member, struct json_object **vms)
{
    char named[PATH_MAX], last[PATH_MAX], directory[PATH_MAX], id[PERSISTENT_ID_BYTES];
    TEXT(ignored, 1); // it is reported as lost
    site_name_path(site, member, named);
    site_path(site, member, last);
    text_copy(directory, sizeof(directory), last);
    text_copy(id, sizeof(id), member->id);
    bool is_found = *id != '\0' && find(site, member, directory, vms);
    bool is_replicated = !is_found && is_replicated_as(member, named);
    if (*id != '\0' && !is_found && (!is_replicated || is_vm(named)))
        is_found = vm_id_find(id, NULL, directory, &ignored);
    if (!is_found && is_replicated)
        take_id_of(member, named);
    member->is_lost = *id != '\0' && !is_found && !is_replicated;
    layout_string_set(&member->directory,
                      is_found && !is_same_place(directory, named) ? directory : NULL);
    site_path(site, member, directory);
    return !member->is_lost && (strcmp(id, member->id) != 0 || strcmp(last, directory) != 0);
}

static bool is_member(const struct plan *plan, const char *directory)
{
    struct persistent_id id;
    size_t count = persistent_id_read_path(directory, &id) == 0 ? plan->member_count : 0;
    for (size_t i = 0; i < count; i++) {
        if (strcmp(plan->members[i].id, id.text) == 0)
            return true;
    }
    return false;
}

static void find_conflict(const struct site *site, struct plan_member *member)
{
    char named[PATH_MAX];
    TEXT(sentence, PLAN_WHY_BYTES);
    site_name_path(site, member, named);
    if ((member->directory != NULL || member->is_lost) && is_vm(named) &&
        !is_member(site->plan, named)) {
        text_add(&sentence, "%s is another VM than the plan's %s, and is not protected: ", named,
                 member->name);
        if (member->is_lost)
            text_add(&sentence, "that one was deleted. Define the plan again");
        else
            text_add(&sentence, "that one is now %s. Rename one of them, or define the plan again",
                     member->directory);
    }
    layout_string_set(&member->conflict, sentence.length > 0 ? sentence.bytes : NULL);
}

bool members_locate(const struct site *site)
{
    CLEANUP_JSON struct json_object *vms = NULL;
    struct plan *plan = site->plan;
    bool has_changed = false;
    for (size_t i = 0; i < plan->member_count; i++)
        has_changed |= plan->members[i].is_vm && locate(site, &plan->members[i], &vms);
    for (size_t i = 0; i < plan->member_count; i++)
        find_conflict(site, &plan->members[i]);
    return has_changed;
}

// --- defining ------------------------------------------------------------------------------------

void members_inherit(struct plan *later, const struct plan *earlier, bool by_name)
{
    for (size_t i = 0; earlier != NULL && i < earlier->member_count; i++) {
        const struct plan_member *old = &earlier->members[i];
        struct plan_member *member = plan_find_member(later, old->path);
        if (member == NULL || !member->is_vm || old->is_lost || (by_name && old->conflict != NULL))
            continue;
        text_copy(member->id, sizeof(member->id), old->id);
        layout_string_set(&member->directory, old->directory);
    }
}

void members_identify(const struct site *site)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        struct plan_member *member = &site->plan->members[i];
        char path[PATH_MAX];
        site_path(site, member, path);
        if (member->is_vm && member->id[0] == '\0' && is_vm(path))
            take_id_of(member, path);
    }
}

// --- using them ----------------------------------------------------------------------------------

bool members_hold(const struct plan *plan, const char *volume, const char *path)
{
    for (size_t i = 0; i < plan->member_count; i++) {
        const struct plan_member *member = &plan->members[i];
        if (member->directory != NULL ? path_is_within(path, member->directory)
                                      : path_is_below(path, volume) &&
                                            path_is_within(path + strlen(volume) + 1, member->path))
            return true;
    }
    return false;
}

void members_note_peers(const struct site *site, struct json_object *report)
{
    const char *volume = site->plan->sites[plan_other_side(site->side)].volume;
    for (size_t i = 0; i < site->plan->member_count; i++) {
        struct plan_member *member = &site->plan->members[i];
        const char *moved = json_string(json_at(report, i), "moved_to");
        TEXT(named, PATH_MAX);
        text_add(&named, "%s/%s", volume, member->path);
        if (member->id[0] != '\0' || !member->is_vm)
            layout_string_set(&member->peer, moved != NULL && *moved == '/' ? moved : named.bytes);
    }
}
