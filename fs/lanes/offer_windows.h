// SPDX-License-Identifier: Apache-2.0
// The blocks of a file that are offered for first writes (fs/lanes/first_writes.h), and where they
// lie. It is a cache: an offer may get lost, which costs a trip to the metadata thread. Callers
// exclude each other.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct pass_extent;

enum { OFFER_WINDOW_BLOCKS = 256 }; // 1 MiB

// All zero: there are none.
struct offer_windows {
    struct window *slots; // each window has one possible slot
    size_t slot_count;    // a power of two
};

// A copy of offers in one aligned MiB of the file.
struct offer_window {
    uint64_t index;
    uint64_t distance; // volume block minus file block, modulo 2^64
    uint64_t offered[OFFER_WINDOW_BLOCKS / 64];
};

void offer_windows_add(struct offer_windows *offers, const struct pass_extent *extent);
void offer_windows_remove(struct offer_windows *offers, uint64_t block, uint64_t end_block);
void offer_windows_clear(struct offer_windows *offers);
// True: all of the blocks are offered, and contiguous from `*volume_block` on.
bool offer_windows_find(const struct offer_windows *offers, uint64_t file_block,
                        uint64_t block_count, uint64_t *volume_block);
// False: that window has no offers. Where an extent ends in it, the copy has the larger side.
bool offer_windows_copy(const struct offer_windows *offers, uint64_t index,
                        struct offer_window *copy);

// Blocks are counted within the window here. It has an offered one.
unsigned offer_window_first(const struct offer_window *window);
// Keeps only the blocks before `end_block`.
void offer_window_cut(struct offer_window *window, uint64_t end_block);
