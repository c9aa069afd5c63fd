// SPDX-License-Identifier: Apache-2.0
// A few extents of a file, copied under its lock, and whether they really have other owners. The
// second needs the locks of groups, so it is asked after the inode's lock is released. The answer
// is advice: the file and the other owners may have changed meanwhile.
#pragma once

#include "fs/structures/extent_map.h"

enum { FILE_SURVEY_EXTENTS_MAX = 128 };

struct file_survey {
    struct volume *volume;
    struct extent extents[FILE_SURVEY_EXTENTS_MAX]; // without holes; of one leaf, if that is shared
    unsigned count;                                 // 0: the file has no more
    bool has_debts; // and extents that may be shared: their counts cannot be trusted (rule 93)
    uint64_t nodes[TREE_LEVELS_MAX]; // above them and marked as shared, from the root down
    unsigned node_count, sole_count; // the first `sole_count` were found to have no other owner
    bool has_shared_node;
};

// From the extent that holds `file_block`, or the next. LOCK_INODE is held. 0 or an error. Waits.
int file_survey_take(struct inode *inode, uint64_t file_block, struct file_survey *survey);
// Whether any block of one of these extents has another owner; also true if debts hide the answer.
// No lock is held, and the volume is writable. 0 or an error. Waits.
int file_survey_is_shared(struct file_survey *survey, const struct extent *extent, bool *is_shared);
