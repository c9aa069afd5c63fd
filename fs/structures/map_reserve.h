// SPDX-License-Identifier: Apache-2.0
// The reserve of an extent map: blocks that an inode owns, from FORMAT_FILE_RESERVE_BLOCK on, for
// the tree nodes that writes still need after they were acknowledged (rule 86). Since the inode
// owns them durably, neither another node nor the worker's death can take them away.
//
// It grows and shrinks at its end, and goes back with the spare blocks. LOCK_INODE is held
// EXCLUSIVE.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct map_reserve_draw;
struct transaction;

// How many blocks it has, and the place behind them. 0 or an error of the map. Waits.
int map_reserve_find(struct inode *inode, uint64_t *block_count, uint64_t *end);
// The nodes that `item_count` new items can need at worst, if they lie in `place_count` places of
// the file and among its spare and past blocks.
uint64_t map_reserve_need(const struct inode *inode, uint64_t place_count, uint64_t item_count);
// The same for many places of a map tree, which may have fewer nodes than lie on the ways to them.
// 0 or an error of the map. Waits.
int map_reserve_count_need(struct inode *inode, uint64_t place_count, uint64_t item_count,
                           uint64_t *need);

// transaction_run for a change of the inode's map that was promised. Quotas do not refuse it, and
// it takes the nodes from the reserve if the groups have none at hand. Waits.
int map_reserve_run(struct transaction *t, struct inode *inode,
                    int (*change)(struct transaction *t, void *context), void *context);

// For the inode's tree, during such a change. False: there is no block left.
bool map_reserve_draw_block(struct map_reserve_draw *draw, uint64_t *block);
