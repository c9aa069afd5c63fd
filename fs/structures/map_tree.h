// SPDX-License-Identifier: Apache-2.0
// An inode's map tree, its fields and its debts (docs/internals/shared-maps.md). The extents in it
// are read and changed through fs/structures/extent_map.h.
//
// The caller holds LOCK_INODE, EXCLUSIVE to change, and has called transaction_change_inode before
// a change. All functions that return an int wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/structures/inode.h"
#include "fs/tree/tree_share.h"

// For inode.c: sets up `inode->map`, whether it is in use or not.
void map_tree_init(struct inode *inode);

static inline struct tree_key map_tree_key(uint64_t file_block)
{
    return TREE_KEY(ITEM_EXTENT, file_block, 0);
}

// --- nodes ---------------------------------------------------------------------------------------

struct map_node {
    uint64_t address;
    uint64_t marks; // MAP_CHILD_*; 0: private
    unsigned level;
    // Its extents begin in this range of file blocks. The last one may end behind it.
    uint64_t first_block, end_block;
};

// As tree_visit_path, to the leaf where an extent would begin at `file_block`. Visits nothing if
// the inode has no map tree.
int map_tree_visit(struct inode *inode, uint64_t file_block,
                   bool (*visit)(void *context, const struct map_node *node), void *context);
// The first node on that way that has one of `marks`, or else the leaf. Its address is 0 if there
// is no node at all.
int map_tree_find(struct inode *inode, uint64_t file_block, uint64_t marks, struct map_node *node);

// --- life ----------------------------------------------------------------------------------------

// Gives the inode a map tree with its extents, of which none is counted yet. Costs
// tree_extract_cost of its own tree.
int map_tree_create(struct inode *inode, struct journal_handle *handle);
// The unwritten blocks are counted up to here; FORMAT_FILE_SPARE_BLOCK: all of them.
uint64_t map_tree_counted_end(const struct inode *inode);
// There are `unwritten_blocks` more from there up to `end`.
void map_tree_count_up_to(struct inode *inode, uint64_t end, uint64_t unwritten_blocks);
// `to`, which maps nothing, gets the map of `from`, which is counted and has a node. The caller
// gives that node an owner more.
int map_tree_share(struct inode *from, struct inode *to, struct journal_handle *handle);

bool map_tree_is_dying(const struct inode *inode);
// The map leaves the block count of the inode, which has no links.
int map_tree_begin_dying(struct inode *inode);
// Of a dying map: the unwritten extents of shared leaves that begin below it are freed.
uint64_t map_tree_released_end(const struct inode *inode);
void map_tree_set_released_end(struct inode *inode, uint64_t end);

// For extent_map.c: so many unwritten blocks from `file_block` on have come (1) or gone (-1).
void map_tree_note_unwritten(struct inode *inode, uint64_t file_block, uint64_t count, int sign);

// --- debts (paid by fs/maps/map_debts.h) --------------------------------------------------------

// -ENOENT: there is none.
int map_tree_oldest_debt(struct inode *inode, struct format_debt *debt);
// The same from a sequence number on.
int map_tree_find_debt(struct inode *inode, uint64_t sequence, struct format_debt *debt);
int map_tree_update_debt(struct inode *inode, struct journal_handle *handle,
                         const struct format_debt *debt);
int map_tree_remove_debt(struct inode *inode, struct journal_handle *handle,
                         const struct format_debt *debt);
// The place for the next past extent, of any inode: behind the others, and where it waits for all
// debts so far (rule 93).
int map_tree_next_past_block(struct inode *inode, uint64_t *past_block);
