// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/group_details.h"

#include "fs/check/check.h"

static bool lacks_details(const struct space_group *group)
{
    return group->is_tallied && !group->needs_details;
}

static void add_group(struct check *check, uint32_t ag)
{
    check->space.groups[ag].needs_details = true;
    block_numbers_add(&check->detailed_groups, ag);
}

bool group_details_add_faulty(struct check *check)
{
    size_t before = check->detailed_groups.count;
    for (uint32_t ag = 0; ag < check->geometry.ag_count; ag++) {
        const struct space_group *group = &check->space.groups[ag];
        if (lacks_details(group) &&
            (group->needs_rebuild || !space_group_adds_up(&check->space, ag)))
            add_group(check, ag);
    }
    return check->detailed_groups.count > before;
}

static bool add_roomiest(struct check *check)
{
    uint32_t count = check->geometry.ag_count, best = count;
    for (uint32_t ag = 0; ag < count; ag++) {
        if (lacks_details(&check->space.groups[ag]) &&
            (best == count || check->groups[ag].free_found > check->groups[best].free_found))
            best = ag;
    }
    if (best < count)
        add_group(check, best);
    return best < count;
}

bool group_details_add_roomy(struct check *check)
{
    size_t before = check->detailed_groups.count;
    bool has_more = true;
    while (has_more && check->detailed_groups.count <= 2 * before)
        has_more = add_roomiest(check);
    return check->detailed_groups.count > before;
}
