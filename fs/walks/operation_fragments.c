// SPDX-License-Identifier: Apache-2.0
// The file is divided into equal parts, and the first extents of each stand for all of it.
#include "fs/walks/operation_fragments.h"

#include <errno.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/files/live_inode.h"
#include "fs/locks/lock_set.h"
#include "fs/structures/transaction.h"
#include "fs/walks/file_survey.h"

enum {
    PARTS = 32,
    SHORT_BLOCKS = 64, // 256 KiB: with longer extents, sequential reads lose little
    SEAMS_ASKED = 2,   // in each part, because that takes groups' locks from other nodes
};

struct sample {
    uint64_t first, end;
    uint64_t file_blocks; // allocated
    struct file_survey survey;
};

struct estimate {
    double seams, blocks;
};

static int take_sample(struct volume *volume, uint64_t number, unsigned part, struct sample *sample)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    sample->first = inode_size(&inode) / BLOCK_BYTES * part / PARTS;
    sample->end = inode_size(&inode) / BLOCK_BYTES * (part + 1) / PARTS;
    sample->file_blocks = inode_block_count(&inode);
    result = inode_is_regular(&inode) ? file_survey_take(&inode, sample->first, &sample->survey)
                                      : -EINVAL;
    live_inode_release(&inode, &set);
    return result;
}

static bool is_seam(const struct extent *before, const struct extent *after)
{
    return extent_end(before) == after->file_block && before->state == after->state &&
           before->volume_block + before->block_count != after->volume_block &&
           before->block_count + after->block_count < 2 * SHORT_BLOCKS;
}

static int estimate_part(struct sample *sample, struct estimate *estimate)
{
    struct file_survey *survey = &sample->survey;
    uint64_t seams = 0, own = 0, reached = 0, blocks = 0;
    for (unsigned i = 1; i < survey->count && survey->extents[i].file_block < sample->end; i++) {
        const struct extent *after = &survey->extents[i], *before = after - 1;
        bool is_shared;
        reached = i + 1 < survey->count ? sample->end : after->file_block;
        blocks += MIN(before->block_count, reached - sample->first);
        if (!is_seam(before, after) || ++seams > SEAMS_ASKED)
            continue;
        int result = file_survey_is_shared(survey, before, &is_shared);
        if (result == 0 && !is_shared)
            result = file_survey_is_shared(survey, after, &is_shared);
        if (result != 0)
            return result;
        own += !is_shared;
    }
    if (own == 0)
        return 0;
    double scale = (double)(sample->end - sample->first) / (double)(reached - sample->first);
    estimate->seams += scale * (double)(seams * own) / (double)MIN(seams, SEAMS_ASKED);
    estimate->blocks += scale * (double)blocks;
    return 0;
}

int operation_estimate_fragments(struct volume *volume, uint64_t inode, uint64_t *count)
{
    CLEANUP_FREE struct sample *sample = memory_new(sizeof(*sample));
    int result = transaction_check_writable(volume);
    struct estimate estimate = {0};
    for (unsigned part = 0; result == 0 && part < PARTS; part++) {
        result = take_sample(volume, inode, part, sample);
        if (result == 0)
            result = estimate_part(sample, &estimate);
    }
    if (estimate.blocks > (double)sample->file_blocks) // holes follow the samples
        estimate.seams *= (double)sample->file_blocks / estimate.blocks;
    *count = (uint64_t)estimate.seams;
    return result;
}
