// SPDX-License-Identifier: Apache-2.0
// What a pass tells lanes of a file: where its written extents stand, and its size. A map is an
// array of chunks; neither is changed once lanes can see it. The next map takes over all chunks
// but those that the change touches:
//
//   old map   [a][b][c][d]        b is dropped with the old map,
//   new map   [a][B][c][d]        when no lane can be looking at that any more
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/lanes/pass.h"

struct pass_chunk;

struct pass_map {
    struct pass_map *next_retired;
    struct pass_chunk *dropped; // those of its chunks that the next map does not have
    uint64_t size;
    size_t chunk_count;
    struct pass_chunk *chunks[];
};

// --- any thread ----------------------------------------------------------------------------------

// The extent that holds the block, or NULL.
const struct pass_extent *pass_map_find(const struct pass_map *map, uint64_t block);
// That one, or else the next; NULL: there is none.
const struct pass_extent *pass_map_find_from(const struct pass_map *map, uint64_t block);

// --- core ----------------------------------------------------------------------------------------

// In file order, without overlaps.
struct pass_map *pass_map_new(uint64_t size, const struct pass_extent *extents, size_t count);
// Another one altogether.
struct pass_map *pass_map_renewed(struct pass_map *old, uint64_t size,
                                  const struct pass_extent *extents, size_t count);
// The same with another size.
struct pass_map *pass_map_resized(const struct pass_map *old, uint64_t size);
// With an extent that overlaps none of it; neighbours that go on are joined.
struct pass_map *pass_map_extended(struct pass_map *old, uint64_t size,
                                   const struct pass_extent *added);
// With these, in file order and at least one, in the place of all that it had from the first one's
// begin to the last one's end.
struct pass_map *pass_map_replaced(struct pass_map *old, const struct pass_extent *extents,
                                   size_t count);

// After a next one was made of it: it goes, with what that does not have.
void pass_map_free_old(struct pass_map *map);
// With all that it has.
void pass_map_free(struct pass_map *map);
