// SPDX-License-Identifier: Apache-2.0
// An inode's map tree and its debts, by the counting rule of docs/internals/shared-maps.md.
//
// The first file that reaches a shared node adds what that node owns to the space. Later ones go by
// its summary. They read it again only on the way to unwritten extents that they own, or to damage,
// which is so reported for each file that it concerns.
#pragma once

#include "fs/check/map_node.h"
#include "fs/check/passes/inode_items.h"

// Adds the map tree to the sums in `items`. False: parts of it were not seen.
bool inode_map_walk(struct inode_items *items, const struct inode_disk *disk);
// An ITEM_DEBT in `block`, and the subtree that it keeps.
void inode_map_take_debt(struct inode_items *items, uint64_t block, const struct format_item *item);
// For the repair: what is below the node, whose place has both marks. Reports and counts nothing.
struct subtree inode_map_summarise(struct check *check, const struct map_place *place,
                                   const struct format_node *node);
void inode_map_report_debt(struct check *check, uint64_t inode, uint64_t block, const char *reason);
void inode_map_report_mark(struct check *check, uint64_t inode, uint64_t block);
