// SPDX-License-Identifier: Apache-2.0
// Who owns which blocks: runs with their owners, gathered per allocation group in any order, sorted
// when they are looked at. A run takes 16 bytes, so a group with too many is only tallied
// (fs/check/compact/space_tally.h). It must be gathered again if the details are needed.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/check/compact/space_tally.h"
#include "fs/check/references.h"
#include "fs/format/format.h"

enum space_use {
    SPACE_FREE = 0,
    SPACE_HEADER = 1,
    SPACE_RESERVE = 2,
    SPACE_FREE_TREE = 3, // a node of the group's own trees
    SPACE_INODE = 4,
    SPACE_TREE = 5, // a node of an inode's tree
    SPACE_DATA = 6,
    SPACE_ORPHAN_TREE = 7,  // a node of a slot's orphan list; the owner is the slot
    SPACE_QUOTA_TREE = 8,   // a node of a slot's quota bucket; likewise
    SPACE_SLOT = 9,         // an added slot, its journal included; likewise
    SPACE_SHARED = 10,      // data that others may own, too
    SPACE_ASIDE = 11,       // set aside for an indirect LUN; the owner is its number
    SPACE_LENT = 12,        // a node of another group's reference tree; the owner is that group
    SPACE_SHARED_TREE = 13, // a pointer to a shared node, with the first inode that has reached it
    SPACE_DEBT = 14,        // one owner of these shared blocks is not counted yet
};

// "the reserve of group 3", "data of inode 8241"
const char *space_use_name(enum space_use use);

struct space_run {
    uint32_t start; // from the group's first block
    uint32_t count;
    uint64_t owner_and_use; // owner << 8 | use
};

struct space_group {
    struct space_run *runs;
    uint32_t run_count;
    uint32_t capacity;
    struct reference_runs references; // as its header's tree has them
    bool is_initialised;
    bool is_unreadable; // its header or free tree is damaged: what is free is not known
    bool needs_rebuild; // its free tree is not what it should be
    bool has_borrowed;  // its reference tree has nodes in other groups
    bool has_shared_data, has_shared_nodes;
    bool needs_details; // it is never tallied
    bool has_all_references;
    bool has_lost_references; // blocks may have more owners than `references` says
    bool is_tallied;          // `runs` has only those that are not in the tally yet
    struct space_tally tally;
};

struct space {
    const struct geometry *geometry;
    struct space_group *groups; // ag_count of them
    uint64_t used_block_count;  // added so far, but for SPACE_FREE
    uint32_t group_runs_max;    // a group with more runs, or references, is tallied
    bool is_off;                // nothing is added: what is looked at was counted before
};

void space_init(struct space *space, const struct geometry *geometry);
// The geometry that it was made with has more groups now.
void space_grow(struct space *space, uint32_t ag_count_before);
void space_deinit(struct space *space);

static inline enum space_use space_run_use(const struct space_run *run)
{
    return (enum space_use)(run->owner_and_use & 0xff);
}
static inline uint64_t space_run_owner(const struct space_run *run)
{
    return run->owner_and_use >> 8;
}

static inline void space_run_set_use(struct space_run *run, enum space_use use)
{
    run->owner_and_use = space_run_owner(run) << 8 | use;
}

// `count` blocks from `block` on, inside one group (CHECKed), belong to `owner`.
void space_add(struct space *space, uint64_t block, uint64_t count, enum space_use use,
               uint64_t owner);
// An item of the group's reference tree, behind those added before.
void space_add_reference(struct space *space, uint32_t ag, uint64_t block, uint64_t count,
                         uint64_t owners);
// Of a tallied group: whether each block has the owners that it should have.
bool space_group_adds_up(struct space *space, uint32_t ag);
// Sorts the group's runs by start.
void space_group_sort(struct space_group *group);

// --- for the repair --------------------------------------------------------------------------

// Whether the block is in a group in use, and neither free nor anybody's.
bool space_is_unclaimed(const struct space *space, uint64_t block);

// Free extents of a group, ascending.
struct space_gaps {
    struct space_run *gaps; // owner_and_use is 0
    uint32_t count;
};

// The gaps that are left when runs of the uses that `keeps` accepts are taken out of a sorted
// group.
void space_gaps_find(const struct space *space, uint32_t ag,
                     bool (*keeps)(const struct space_run *run), struct space_gaps *gaps);
void space_gaps_deinit(struct space_gaps *gaps);
// What keeps a block from being written to in a repair: all runs but free ones and reserves.
bool space_run_is_referenced(const struct space_run *run);
// What is used when the repair is done, but for the group's own tree and reserve.
bool space_run_stays(const struct space_run *run);

// Hands out blocks that nothing refers to: first those that sound groups say are free, then all
// others. (What a damaged group or directory has lost may stand in the latter.) Tallied groups
// give none, and while there is one, the latter are spared.
struct space_pool {
    const struct space *space; // its groups are sorted
    struct space_gaps gaps;    // of the group being used up
    uint32_t gap;
    uint64_t gap_first_block;
    uint64_t group_next; // counts the groups twice: sound ones, all
    bool has_met_tallied;
};
void space_pool_init(struct space_pool *pool, const struct space *space);
void space_pool_deinit(struct space_pool *pool);
// 0 if there is none.
uint64_t space_pool_take(struct space_pool *pool);
