// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/offer_windows.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "fs/lanes/pass.h"

enum {
    WINDOW_BLOCKS = OFFER_WINDOW_BLOCKS,
    WINDOW_WORDS = WINDOW_BLOCKS / 64,
    WINDOW_STRETCHES = 2,
    SLOTS_MIN = 64,
    SLOTS_MAX = 65536, // 5.5 MiB, for offers in 64 GiB of the file
};

// Offered blocks that all have the same distance to their place on the volume.
struct stretch {
    uint64_t distance; // volume block minus file block, modulo 2^64
    uint64_t offered[WINDOW_WORDS];
};

// One aligned MiB of the file. It has two stretches where an extent ends in it.
struct window {
    uint64_t index;
    struct stretch stretches[WINDOW_STRETCHES];
};

static bool is_used(const struct stretch *stretch)
{
    uint64_t any = 0;
    for (unsigned i = 0; i < WINDOW_WORDS; i++)
        any |= stretch->offered[i];
    return any != 0;
}

static bool is_empty(const struct window *window)
{
    return !is_used(&window->stretches[0]) && !is_used(&window->stretches[1]);
}

static struct window *slot_of(const struct offer_windows *offers, uint64_t index)
{
    return &offers->slots[index & (offers->slot_count - 1)];
}

static struct window *find_window(const struct offer_windows *offers, uint64_t block)
{
    if (offers->slots == NULL)
        return NULL;
    struct window *window = slot_of(offers, block / WINDOW_BLOCKS);
    return window->index == block / WINDOW_BLOCKS ? window : NULL;
}

static void grow_slots(struct offer_windows *offers)
{
    struct window *old = offers->slots;
    size_t old_count = old != NULL ? offers->slot_count : 0;
    offers->slot_count = old != NULL ? 2 * old_count : SLOTS_MIN;
    offers->slots = memory_new(offers->slot_count * sizeof(*old));
    for (size_t i = 0; i < old_count; i++) {
        if (!is_empty(&old[i]))
            *slot_of(offers, old[i].index) = old[i];
    }
    free(old);
}

static bool is_slot_taken(const struct offer_windows *offers, uint64_t index)
{
    const struct window *window = slot_of(offers, index);
    return window->index != index && !is_empty(window);
}

static struct stretch *make_stretch(struct offer_windows *offers, uint64_t index, uint64_t distance)
{
    while (offers->slots == NULL ||
           (offers->slot_count < SLOTS_MAX && is_slot_taken(offers, index)))
        grow_slots(offers);
    struct window *window = slot_of(offers, index);
    if (window->index != index)
        *window = (struct window){.index = index};
    for (unsigned i = 0; i < WINDOW_STRETCHES; i++) {
        if (window->stretches[i].distance == distance)
            return &window->stretches[i];
    }
    struct stretch *stretch = &window->stretches[is_used(&window->stretches[0])];
    *stretch = (struct stretch){.distance = distance};
    return stretch;
}

// The part of a range that lies in one word of a window.
struct word_part {
    unsigned word;
    uint64_t mask, end_block;
};

static struct word_part word_part(uint64_t block, uint64_t end_block)
{
    uint64_t word_end = (block / 64 + 1) * 64;
    uint64_t end = end_block < word_end ? end_block : word_end;
    return (struct word_part){block % WINDOW_BLOCKS / 64,
                              UINT64_MAX >> (64 - (end - block)) << block % 64, end};
}

void offer_windows_remove(struct offer_windows *offers, uint64_t block, uint64_t end_block)
{
    while (block < end_block) {
        struct word_part part = word_part(block, end_block);
        struct window *window = find_window(offers, block);
        for (unsigned i = 0; window != NULL && i < WINDOW_STRETCHES; i++)
            window->stretches[i].offered[part.word] &= ~part.mask;
        block = part.end_block;
    }
}

void offer_windows_add(struct offer_windows *offers, const struct pass_extent *extent)
{
    uint64_t block = extent->file_block, end_block = block + extent->block_count;
    uint64_t distance = extent->volume_block - extent->file_block;
    while (block < end_block) {
        struct word_part part = word_part(block, end_block);
        make_stretch(offers, block / WINDOW_BLOCKS, distance)->offered[part.word] |= part.mask;
        block = part.end_block;
    }
}

// The stretch that offers all of `part`, which begins at `block`; NULL if there is none.
static const struct stretch *find_stretch(const struct offer_windows *offers, uint64_t block,
                                          struct word_part part)
{
    const struct window *window = find_window(offers, block);
    for (unsigned i = 0; window != NULL && i < WINDOW_STRETCHES; i++) {
        if ((window->stretches[i].offered[part.word] & part.mask) == part.mask)
            return &window->stretches[i];
    }
    return NULL;
}

bool offer_windows_find(const struct offer_windows *offers, uint64_t file_block,
                        uint64_t block_count, uint64_t *volume_block)
{
    uint64_t block = file_block, end_block = block + block_count, distance = 0;
    while (block < end_block) {
        struct word_part part = word_part(block, end_block);
        const struct stretch *stretch = find_stretch(offers, block, part);
        if (stretch == NULL || (block > file_block && stretch->distance != distance))
            return false;
        distance = stretch->distance;
        block = part.end_block;
    }
    *volume_block = file_block + distance;
    return true;
}

static unsigned count_offered(const struct stretch *stretch)
{
    unsigned count = 0;
    for (unsigned i = 0; i < WINDOW_WORDS; i++)
        count += (unsigned)__builtin_popcountll(stretch->offered[i]);
    return count;
}

bool offer_windows_copy(const struct offer_windows *offers, uint64_t index,
                        struct offer_window *copy)
{
    const struct window *window = find_window(offers, index * WINDOW_BLOCKS);
    if (window == NULL || is_empty(window))
        return false;
    const struct stretch *stretch = window->stretches;
    stretch += is_used(stretch + 1) && count_offered(stretch + 1) > count_offered(stretch);
    *copy = (struct offer_window){.index = index, .distance = stretch->distance};
    memcpy(copy->offered, stretch->offered, sizeof(copy->offered));
    return true;
}

void offer_windows_clear(struct offer_windows *offers)
{
    free(offers->slots);
    *offers = (struct offer_windows){0};
}

// --- a copy --------------------------------------------------------------------------------------

unsigned offer_window_first(const struct offer_window *window)
{
    unsigned word = 0;
    while (window->offered[word] == 0)
        word++;
    return word * 64 + (unsigned)__builtin_ctzll(window->offered[word]);
}

void offer_window_cut(struct offer_window *window, uint64_t end_block)
{
    while (end_block < WINDOW_BLOCKS) {
        struct word_part part = word_part(end_block, WINDOW_BLOCKS);
        window->offered[part.word] &= ~part.mask;
        end_block = part.end_block;
    }
}
