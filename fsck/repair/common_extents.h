// SPDX-License-Identifier: Apache-2.0
// What is certain of a range of which several versions of a leaf have survived, if it is not known
// which one a lost node had: the blocks that all of them map alike (rule 131).
#pragma once

#include "fsck/repair/parentage.h"

struct common_extent {
    struct format_extent extent;
    bool follows_gap; // the file may have had data between the previous one and this
};

struct common_extents {
    struct common_extent *all; // ascending; free() releases it
    size_t count;
};

struct common_extents common_extents_find(const struct parentage *parentage,
                                          const struct lost_parent *parent,
                                          const struct loose_nodes *nodes);
