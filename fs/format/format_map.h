// SPDX-License-Identifier: Apache-2.0
// Map trees: extent maps whose nodes several files can share (docs/internals/shared-maps.md). Pure.
//
//   inode A                       inode B, its clone
//   map_root ──► private node     map_root ─┐ SHARED, CLONED
//   debt ─────────────│───────────────► shared node       two owners: B, and A's debt
//                     │ SHARED              │
//                     └──────► leaf ◄───────┘             one counted owner until A has paid
//
// A map tree has only the extents of the file proper. Extended attributes, the spare, reserve and
// past extents, and the debts stay in the inode's own tree.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format_decode.h"

// The `truncate_size` of a file that is on an orphan list for its debts and past extents. It must
// be below the last block, or else release 0.4.0 would cut the spare extents.
#define FORMAT_TRUNCATE_NOTHING (FORMAT_FILE_BYTES_MAX - BLOCK_BYTES - 1)

// Marks in a child's address, in map trees only. Each holds for everything below that child.
//
// SHARED: the node may have other owners, so it is never changed and its header names any owner.
// Its written extents count as EXTENT_SHARED.
// CLONED, only with SHARED: its unwritten extents belong to another file, and are holes in this
// one.
#define MAP_CHILD_SHARED ((uint64_t)1 << 63)
#define MAP_CHILD_CLONED ((uint64_t)1 << 62)
#define MAP_CHILD_MARKS  (MAP_CHILD_SHARED | MAP_CHILD_CLONED)

// Whether an unwritten extent that begins at `file_block`, below `marks`, is a hole in the inode
// with that `released_end`. It then owns nothing, and may overlap other extents.
static inline bool format_map_hides_unwritten(uint64_t marks, uint64_t file_block,
                                              uint64_t released_end)
{
    return (marks & MAP_CHILD_CLONED) != 0 || (marks != 0 && file_block < released_end);
}

// No more of those begin inside any extent that is not hidden. So a search for the extent that
// holds a block need not look further back.
enum { FORMAT_MAP_COVERED_MAX = 384 };

enum { FORMAT_MAP_RUNS_MAX = 128 };

struct format_map_run {
    uint64_t start_block, block_count;
};

// What a node is an owner of: its children, or the blocks of its written extents.
struct format_map_runs {
    struct format_map_run all[FORMAT_MAP_RUNS_MAX]; // by start, then by length; may overlap
    unsigned count;
    uint64_t block_count; // their sum
};

// The order is part of the format, because a debt's `paid_blocks` counts along it. Runs that
// continue each other are joined. 0 or -ERROR_CORRUPT_TREE, and then `*reason`.
int format_map_runs(const struct format_node *node, const struct geometry *g,
                    struct format_map_runs *runs, const char **reason);

struct format_debt {
    uint64_t sequence, node, paid_blocks, past_block;
};

// 0 or -ERROR_CORRUPT_TREE, and then `*reason`.
int format_debt_decode(const struct format_item *item, const struct geometry *g,
                       struct format_debt *debt, const char **reason);
