// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/file_survey.h"

#include <errno.h>

#include "fs/allocator/allocator_usage.h"
#include "fs/locks/freeze.h"
#include "fs/structures/map_tree.h"
#include "fs/volume/volume.h"

struct taking {
    struct file_survey *survey;
    uint64_t end_block; // of the leaf
    bool may_be_shared;
};

static bool add_node(void *context, const struct map_node *node)
{
    struct taking *taking = context;
    if (node->marks != 0)
        taking->survey->nodes[taking->survey->node_count++] = node->address;
    taking->end_block = node->end_block;
    return true;
}

static bool add_extent(void *context, const struct extent *extent)
{
    struct taking *taking = context;
    struct file_survey *survey = taking->survey;
    survey->extents[survey->count++] = *extent;
    taking->may_be_shared |= extent->is_shared;
    return survey->count < FILE_SURVEY_EXTENTS_MAX && extent_end(extent) < taking->end_block;
}

int file_survey_take(struct inode *inode, uint64_t file_block, struct file_survey *survey)
{
    struct taking taking = {.survey = survey, .end_block = EXTENT_FILE_BLOCKS};
    struct format_debt debt;
    struct extent first;
    *survey = (struct file_survey){.volume = inode->volume};
    int result = extent_map_find(inode, file_block, &first);
    if (result == 0 && first.file_block >= EXTENT_FILE_BLOCKS)
        return 0;
    if (result == 0)
        result = map_tree_visit(inode, first.file_block, add_node, &taking);
    if (result == 0)
        result =
            extent_map_iterate_from(inode, first.file_block, taking.end_block, add_extent, &taking);
    if (result == 0 && taking.may_be_shared) {
        result = map_tree_oldest_debt(inode, &debt);
        survey->has_debts = result == 0;
    }
    return result == -ENOENT ? 0 : result;
}

// From the root down, because a count that is pushed down meanwhile reaches the children first.
static int look_up(struct file_survey *survey, const struct extent *extent, uint64_t *shared)
{
    for (; survey->sole_count < survey->node_count; survey->sole_count++) {
        int result =
            allocator_count_shared(survey->volume, survey->nodes[survey->sole_count], 1, shared);
        survey->has_shared_node = *shared > 0;
        if (result != 0 || survey->has_shared_node)
            return result;
    }
    return allocator_count_shared(survey->volume, extent->volume_block, extent->block_count,
                                  shared);
}

int file_survey_is_shared(struct file_survey *survey, const struct extent *extent, bool *is_shared)
{
    uint64_t shared;
    *is_shared = extent->is_shared;
    if (!extent->is_shared || survey->has_debts || survey->has_shared_node)
        return 0;
    int result = freeze_enter(survey->volume->freeze);
    if (result != 0)
        return result;
    result = look_up(survey, extent, &shared);
    freeze_leave(survey->volume->freeze);
    *is_shared = shared > 0;
    return result;
}
