// SPDX-License-Identifier: Apache-2.0
// Where a guest's bytes lie in the image's file: a pure lookup without I/O, allocation or lock.
//
//   guest offset ──► block ──► one 64-bit word: offset of its data in the file | state
//
// Any thread may look up while the image's owner allocates: a word is read and written in one
// piece, and the data is in the file before the word says so. Words only go from 'not there' to
// 'there' while threads look; whatever takes a block away or moves it (resize, compact, coalesce,
// close) first sees to it that no thread is inside, as for a file's extents
// (docs/internals/safety-rules.md, rule 3).
#pragma once

#include <stdbool.h>
#include <stdint.h>

// What a block's word says of it. `vhd_map_lookup` translates it for its callers.
enum vhd_block_state {
    VHD_BLOCK_ZEROES,   // not in the file, reads as zeroes
    VHD_BLOCK_PARENT,   // not in the file, the parent has it
    VHD_BLOCK_WHOLE,    // in the file
    VHD_BLOCK_READABLE, // in the file; its sector bitmap has to say so before it is written
    VHD_BLOCK_MIXED,    // some sectors are in the file, the parent has the others
    VHD_BLOCK_DAMAGED,  // the table points to where no block can be
};

enum vhd_source {
    VHD_SOURCE_FILE,    // at file_offset
    VHD_SOURCE_ZEROES,  // nothing is stored
    VHD_SOURCE_PARENT,  // look the same offset up in the parent's map; behind its end are zeroes
    VHD_SOURCE_MIXED,   // sector by sector here or in the parent: vhd_image_read knows
    VHD_SOURCE_DAMAGED, // -ERROR_IMAGE_BLOCK
};

struct vhd_extent {
    enum vhd_source source;
    bool can_write;       // in place, at file_offset; else vhd_image_write has to allocate
    uint64_t file_offset; // with VHD_SOURCE_FILE
    uint64_t length;      // of the range that this holds for, at least 1
};

struct vhd_map_leaf;

struct vhd_map {
    uint64_t size_bytes;  // of the guest's disk
    unsigned block_shift; // 0: no table, the disk lies in the file from its beginning on
    uint64_t block_count;
    uint64_t absent; // the word of blocks in a leaf that is not there
    _Atomic(struct vhd_map_leaf *) *leaves;
};

// The first part of [offset, offset + length) that is in one piece; the range is not empty and lies
// inside the disk.
struct vhd_extent vhd_map_lookup(const struct vhd_map *map, uint64_t offset, uint64_t length);

// --- the owner's side ------------------------------------------------------------------------

void vhd_map_init_linear(struct vhd_map *map, uint64_t size_bytes);
// Every block is `absent`, VHD_BLOCK_ZEROES or VHD_BLOCK_PARENT.
void vhd_map_init_blocks(struct vhd_map *map, uint64_t size_bytes, unsigned block_shift,
                         enum vhd_block_state absent);
void vhd_map_deinit(struct vhd_map *map);

enum vhd_block_state vhd_map_state(const struct vhd_map *map, uint64_t block);
uint64_t vhd_map_data_offset(const struct vhd_map *map, uint64_t block);
// `data_offset` is a multiple of 512; takes memory for every 512 blocks that are not absent.
void vhd_map_set(struct vhd_map *map, uint64_t block, enum vhd_block_state state,
                 uint64_t data_offset);
// The next block at or behind `block` that is not absent; block_count if there is none.
uint64_t vhd_map_next(const struct vhd_map *map, uint64_t block);
