// SPDX-License-Identifier: Apache-2.0
// Assumes that the groups were read. Compares the spread copies of the superblock with the one in
// use, and leaves in check->spread_groups the groups in which a copy may be written.
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/check/passes/passes.h"
#include "fs/format/spread_copies.h"

static bool place_is_unused(struct check *check, uint32_t ag)
{
    const struct space_group *group = &check->space.groups[ag];
    struct ag_header_disk header;
    if (group->is_unreadable)
        return false;
    if (!group->is_initialised)
        return true;
    return block_reader_read_verified(check->reader, BLOCK_TYPE_AG_HEADER,
                                      geometry_ag_first_block(&check->geometry, ag), ag,
                                      &header) == 0 &&
           spread_copy_is_reserved(&check->geometry, ag, &header);
}

static void compare_copy(struct check *check, uint32_t ag)
{
    struct superblock_disk disk;
    uint64_t block = spread_copy_block(&check->geometry, ag);
    if (block_reader_read(check->reader, block, &disk) != 0 ||
        !spread_copy_is_current(&disk, block, &check->geometry))
        problem_report(&check->problems, PROBLEM_SUPERBLOCK_SPREAD, block, "group %u", ag);
}

void pass2_spread_copies(struct check *check)
{
    const struct geometry *g = &check->geometry;
    check->spread_group_count = 0;
    if ((g->feature_compat & FEATURE_COMPAT_SPREAD_COPIES) == 0)
        return;
    for (uint32_t ag = 0; ag < g->ag_count; ag = spread_copy_next_group(ag)) {
        if (!place_is_unused(check, ag))
            continue;
        check->spread_groups[check->spread_group_count++] = ag;
        if (check->rescued == NULL) // else all of them differ, and that is reported already
            compare_copy(check, ag);
    }
}
