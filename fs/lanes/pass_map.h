// SPDX-License-Identifier: Apache-2.0
// What a pass tells lanes of a file: where its written extents stand, and its size. A map is a
// B-tree that is never changed once lanes can see it. The next map copies the paths to both ends of
// the range that changes, and takes over all other nodes:
//
//   old map   r ─► [a][b][c][d]        r and b are dropped with the old map,
//   new map   R ─► [a][B][c][d]        when no lane can be looking at that any more
//
// No function's time depends on the number of extents, but for the height of the tree.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/lanes/pass.h"

struct pass_node;

struct pass_map {
    struct pass_node *root; // NULL: no extents
    uint64_t size;
    struct pass_map *next_retired;
    struct pass_node *dropped; // those of its nodes that the next map does not have
    size_t dropped_bytes;
};

// --- any thread ----------------------------------------------------------------------------------

// The extent that holds the block, or NULL.
const struct pass_extent *pass_map_find(const struct pass_map *map, uint64_t block);
// That one, or else the next; NULL: there is none.
const struct pass_extent *pass_map_find_from(const struct pass_map *map, uint64_t block);

// --- core ----------------------------------------------------------------------------------------

// The extents come in the place of all that a map has in the blocks [first, end), which may be
// none. They lie in that range, in file order and without overlaps.
struct pass_change {
    uint64_t first, end;
    const struct pass_extent *extents;
    size_t count;
};

// The next map; `old` may be NULL, and has only one successor. Neighbours that go on are joined.
struct pass_map *pass_map_changed(struct pass_map *old, uint64_t size,
                                  const struct pass_change *change);
// The memory of its nodes. `map` may be NULL.
size_t pass_map_bytes(const struct pass_map *map);
// The removal of up to 2,048 extents around `block`.
struct pass_change pass_map_plan_eviction(const struct pass_map *map, uint64_t block);

// Frees a map that is empty or has a successor. Its dropped nodes join the list `*garbage`.
void pass_map_free(struct pass_map *map, struct pass_node **garbage);
// Frees nodes of such a list until it is empty or `bytes` are reached. Returns the bytes freed.
size_t pass_map_sweep(struct pass_node **garbage, size_t bytes);
