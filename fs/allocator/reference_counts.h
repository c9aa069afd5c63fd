// SPDX-License-Identifier: Apache-2.0
// Which blocks of an allocation group have several owners: ITEM_REFERENCE items in the header's
// second tree, keyed by their first block, with the number of owners, 2 at least. A used block that
// no item covers has one owner. Items never overlap; neighbours of equal count are one.
//
// The tree's nodes may lie in any group (allocator_borrow.c). The caller holds the group's lock
// EXCLUSIVE. Functions may wait for reads of nodes.
#pragma once

#include <stdint.h>

#include "fs/tree/tree.h"

struct free_extents;

struct reference {
    uint64_t start_block;
    uint64_t block_count;
    uint64_t count; // of owners
};

struct reference_counts {
    struct tree tree;
    uint64_t first_block; // of the group
    uint64_t block_count; // of the group
};

// For the group of these free extents.
void reference_counts_init(struct reference_counts *references, const struct free_extents *extents);

// The item that contains `block`, or else the first behind it; -ENOENT at the end of the group;
// -ERROR_CORRUPT_FREE_SPACE if an item is not sound.
int reference_counts_find(struct reference_counts *references, uint64_t block,
                          struct reference *found);

// [block, block + count) gets an owner more, from its front on and as far as one change goes:
// `*done` blocks, 1 at least.
int reference_counts_raise(struct reference_counts *references, struct journal_handle *handle,
                           uint64_t block, uint64_t count, uint64_t *done);

// [block, block + count) loses an owner, from its end towards the front and as far as one change
// goes.
enum { REFERENCE_FREED_MAX = 2 };
struct reference_loss {
    uint64_t block_count; // that lost one, 1 at least
    struct {
        uint64_t start_block, block_count;
    } freed[REFERENCE_FREED_MAX]; // that was the last one: the caller frees them
    unsigned freed_count;
};
int reference_counts_lower(struct reference_counts *references, struct journal_handle *handle,
                           uint64_t block, uint64_t count, struct reference_loss *loss);

// Credits of one raise or lower; the header is not included.
uint32_t reference_counts_credits(const struct reference_counts *references);
