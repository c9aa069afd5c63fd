// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/relocation.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/members.h"
#include "hypervisor/manage/plan/rehearsal.h"
#include "hypervisor/manage/plan/remote.h"
#include "hypervisor/store/layout.h"

struct move {
    const struct site *old;
    struct site *new;
    const char *from, *to;
};

// Where the old plan's member goes. False if it is not on the old volume.
static bool find_new_place(const struct move *move, size_t index, char path[PATH_MAX])
{
    struct text text;
    site_path(move->old, &move->old->plan->members[index], path);
    CLEANUP_FREE char *real = realpath(path, NULL);
    if (real == NULL || !path_is_below(real, move->from))
        return false;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s%s", move->to, real + strlen(move->from));
    return true;
}

static bool make_plan(const struct move *move, struct text *why)
{
    const struct site *old = move->old;
    CLEANUP_JSON struct json_object *file =
        json_tokener_parse(json_object_get_string(old->plan->json));
    json_add_text(json_object_object_get(file, plan_side_names[old->side]), "volume", move->to);
    struct plan *plan = move->new->plan = plan_parse(json_object_get_string(file), why);
    move->new->side = old->side;
    for (size_t i = 0; plan != NULL && i < plan->member_count; i++) {
        const struct plan_member *member = &old->plan->members[i];
        char path[PATH_MAX];
        text_copy(plan->members[i].id, sizeof(member->id), member->id);
        if (member->directory != NULL)
            layout_string_set(&plan->members[i].directory,
                              find_new_place(move, i, path) ? path : member->directory);
    }
    return plan != NULL;
}

static bool move_members(const struct move *move, bool keeps, struct text *why)
{
    const struct site *old = move->old;
    CLEANUP_JSON struct json_object *report = copies_report(old, why);
    for (size_t i = 0; i < json_length(report); i++) {
        char path[PATH_MAX];
        if (copy_has_role(json_at(report, i), "none") || !find_new_place(move, i, path))
            continue;
        if (!copy_relocate(old, &old->plan->members[i], path, keeps, why))
            return false;
    }
    return report != NULL;
}

// It has the new plan after a command that was killed. Any other version must not be overwritten.
static bool check_other_site(const struct move *move, struct text *why)
{
    TEXT(ignored, 1); // the first answer says why
    CLEANUP_JSON struct json_object *own = copies_report(move->old, why);
    CLEANUP_JSON struct json_object *other =
        own != NULL ? remote_report(move->old, own, why) : NULL;
    if (other == NULL && why->code == CODE_PLAN_INVALID)
        other = remote_report(move->new, own, &ignored);
    if (other != NULL)
        text_init(why, why->bytes, why->capacity);
    return other != NULL;
}

static bool switch_over(const struct move *move, struct text *why)
{
    struct site *new = move->new;
    if (!check_other_site(move, why) || !rehearsal_clean(move->old, why) ||
        !move_members(move, true, why))
        return false;
    members_locate(new);
    if (!remote_redirect(new, why))
        return false;
    struct plan *plan = new->plan;
    new->plan = NULL;
    return site_store(new, plan, new->side, why);
}

// As after a command that was killed. Any other plan of that name is refused.
static bool find_stored(const struct move *move, bool *is_there, struct text *why)
{
    CLEANUP_SITE struct site stored;
    TEXT(problem, PLAN_WHY_BYTES);
    site_init(&stored, move->old->name, move->old->print);
    *is_there = site_take_on(&stored, move->to, &problem);
    if (*is_there ? json_object_equal(stored.plan->json, move->new->plan->json) != 0
                  : problem.code == CODE_NO_PLAN)
        return true;
    if (*is_there)
        text_fail(why, CODE_EXISTS,
                  "%s and %s are different plans of one name; remove one of the two",
                  move->old->folder, stored.folder);
    else
        text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

bool plan_relocate(struct site *site, const char *from, const char *to, struct text *why)
{
    CLEANUP_SITE struct site new;
    const struct move move = {site, &new, from, to};
    bool is_there;
    site_init(&new, site->name, site->print);
    return site_take_on(site, from, why) && make_plan(&move, why) &&
           find_stored(&move, &is_there, why) && (is_there || switch_over(&move, why)) &&
           move_members(&move, false, why) && site_remove(site, why);
}
