// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/first_writes.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/lanes/pass.h"
#include "fs/lanes/receipt_table.h"

enum {
    WINDOW_BLOCKS = 256, // 1 MiB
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

struct done_write {
    uint64_t file_block, block_count;
};

struct first_writes {
    pthread_mutex_t mutex;
    struct receipts *receipts; // NULL: nothing is offered
    // A cache: a window has one possible slot, and losing it costs a trip to the metadata thread.
    struct window *slots;
    size_t slot_count; // a power of two
    LIST_HEAD(, first_write) in_flight;
    struct done_write *done;
    _Atomic size_t done_count;
    size_t done_capacity;
    bool has_asked_for_commit, needs_checksums;
};

// --- windows -------------------------------------------------------------------------------------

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

static struct window *slot_of(const struct first_writes *writes, uint64_t index)
{
    return &writes->slots[index & (writes->slot_count - 1)];
}

static struct window *find_window(const struct first_writes *writes, uint64_t block)
{
    if (writes->slots == NULL)
        return NULL;
    struct window *window = slot_of(writes, block / WINDOW_BLOCKS);
    return window->index == block / WINDOW_BLOCKS ? window : NULL;
}

static void grow_slots(struct first_writes *writes)
{
    struct window *old = writes->slots;
    size_t old_count = old != NULL ? writes->slot_count : 0;
    writes->slot_count = old != NULL ? 2 * old_count : SLOTS_MIN;
    writes->slots = memory_new(writes->slot_count * sizeof(*old));
    for (size_t i = 0; i < old_count; i++) {
        if (!is_empty(&old[i]))
            *slot_of(writes, old[i].index) = old[i];
    }
    free(old);
}

static bool is_slot_taken(const struct first_writes *writes, uint64_t index)
{
    const struct window *window = slot_of(writes, index);
    return window->index != index && !is_empty(window);
}

static struct stretch *make_stretch(struct first_writes *writes, uint64_t index, uint64_t distance)
{
    while (writes->slots == NULL ||
           (writes->slot_count < SLOTS_MAX && is_slot_taken(writes, index)))
        grow_slots(writes);
    struct window *window = slot_of(writes, index);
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

static void remove_offers(struct first_writes *writes, uint64_t block, uint64_t end_block)
{
    while (block < end_block) {
        struct word_part part = word_part(block, end_block);
        struct window *window = find_window(writes, block);
        for (unsigned i = 0; window != NULL && i < WINDOW_STRETCHES; i++)
            window->stretches[i].offered[part.word] &= ~part.mask;
        block = part.end_block;
    }
}

static void add_offers(struct first_writes *writes, const struct pass_extent *extent)
{
    uint64_t block = extent->file_block, end_block = block + extent->block_count;
    uint64_t distance = extent->volume_block - extent->file_block;
    while (block < end_block) {
        struct word_part part = word_part(block, end_block);
        make_stretch(writes, block / WINDOW_BLOCKS, distance)->offered[part.word] |= part.mask;
        block = part.end_block;
    }
}

// The stretch that offers all of `part`, which begins at `block`; NULL if there is none.
static const struct stretch *find_stretch(const struct first_writes *writes, uint64_t block,
                                          struct word_part part)
{
    const struct window *window = find_window(writes, block);
    for (unsigned i = 0; window != NULL && i < WINDOW_STRETCHES; i++) {
        if ((window->stretches[i].offered[part.word] & part.mask) == part.mask)
            return &window->stretches[i];
    }
    return NULL;
}

// Sets the write's place, if all its blocks are offered and contiguous.
static bool find_place(const struct first_writes *writes, struct first_write *write)
{
    uint64_t block = write->file_block, end_block = block + write->block_count, distance = 0;
    while (block < end_block) {
        struct word_part part = word_part(block, end_block);
        const struct stretch *stretch = find_stretch(writes, block, part);
        if (stretch == NULL || (block > write->file_block && stretch->distance != distance))
            return false;
        distance = stretch->distance;
        block = part.end_block;
    }
    write->volume_block = write->file_block + distance;
    return true;
}

// --- I/O threads ---------------------------------------------------------------------------------

// When a commit is due, one write is sent to the metadata thread to start it.
static bool has_room(struct first_writes *writes)
{
    if (!writes->has_asked_for_commit && receipts_are_due(writes->receipts)) {
        writes->has_asked_for_commit = true;
        return false;
    }
    return !receipts_are_full(writes->receipts);
}

bool first_write_begin(struct pass *pass, uint64_t offset, uint64_t length,
                       struct first_write *write)
{
    struct first_writes *writes = atomic_load(&pass->first_writes);
    if (writes == NULL || (offset | length) % BLOCK_BYTES != 0 || length == 0 ||
        length / BLOCK_BYTES > RECEIPT_BLOCKS_MAX)
        return false;
    *write = (struct first_write){.file_block = offset / BLOCK_BYTES,
                                  .block_count = length / BLOCK_BYTES};
    pthread_mutex_lock(&writes->mutex);
    bool has_begun = find_place(writes, write) && has_room(writes);
    if (has_begun) {
        write->needs_checksum = writes->needs_checksums;
        if (!SABOTAGE(receipt_offer_stays))
            remove_offers(writes, write->file_block, write->file_block + write->block_count);
        LIST_INSERT_HEAD(&writes->in_flight, write, link);
    }
    pthread_mutex_unlock(&writes->mutex);
    return has_begun;
}

static void add_done(struct first_writes *writes, const struct first_write *write)
{
    size_t count = atomic_load(&writes->done_count);
    if (count == writes->done_capacity) {
        writes->done_capacity = count == 0 ? 64 : 2 * count;
        writes->done = memory_resize(writes->done, writes->done_capacity, sizeof(*writes->done));
    }
    writes->done[count] = (struct done_write){write->file_block, write->block_count};
    atomic_store(&writes->done_count, count + 1);
}

bool first_write_end(struct pass *pass, struct first_write *write, uint32_t checksum)
{
    struct first_writes *writes = atomic_load(&pass->first_writes);
    struct receipt receipt = {
        .file_block = write->file_block,
        .volume_block = write->volume_block,
        .block_count = (uint16_t)write->block_count,
        .flags = RECEIPT_SETTLED | (write->needs_checksum ? 0 : RECEIPT_UNCHECKED),
        .checksum = checksum,
    };
    pthread_mutex_lock(&writes->mutex);
    LIST_REMOVE(write, link);
    bool is_recorded = !write->is_cancelled && receipts_add(writes->receipts, &receipt);
    if (is_recorded)
        add_done(writes, write);
    pthread_mutex_unlock(&writes->mutex);
    return is_recorded;
}

void first_write_abandon(struct pass *pass, struct first_write *write)
{
    struct first_writes *writes = atomic_load(&pass->first_writes);
    pthread_mutex_lock(&writes->mutex);
    LIST_REMOVE(write, link);
    pthread_mutex_unlock(&writes->mutex);
}

// --- the metadata thread -------------------------------------------------------------------------

struct first_writes *first_writes_new(void)
{
    struct first_writes *writes = memory_new(sizeof(*writes));
    pthread_mutex_init(&writes->mutex, NULL);
    LIST_INIT(&writes->in_flight);
    return writes;
}

void first_writes_free(struct first_writes *writes)
{
    if (writes == NULL)
        return;
    CHECK(LIST_EMPTY(&writes->in_flight));
    pthread_mutex_destroy(&writes->mutex);
    free(writes->slots);
    free(writes->done);
    free(writes);
}

static void remove_offers_in_use(struct first_writes *writes)
{
    const struct first_write *write;
    LIST_FOREACH (write, &writes->in_flight, link)
        remove_offers(writes, write->file_block, write->file_block + write->block_count);
    for (size_t i = 0; i < atomic_load(&writes->done_count); i++) {
        const struct done_write *done = &writes->done[i];
        remove_offers(writes, done->file_block, done->file_block + done->block_count);
    }
}

void first_writes_offer(struct first_writes *writes, struct receipts *receipts,
                        const struct pass_extent *unwritten, bool needs_checksums)
{
    pthread_mutex_lock(&writes->mutex);
    writes->needs_checksums = needs_checksums;
    writes->receipts = receipts;
    add_offers(writes, unwritten);
    if (!SABOTAGE(receipt_offered_twice))
        remove_offers_in_use(writes);
    pthread_mutex_unlock(&writes->mutex);
}

bool first_writes_withdraw(struct first_writes *writes, uint64_t first_block, uint64_t end_block)
{
    const struct first_write *write;
    bool is_in_flight = false;
    pthread_mutex_lock(&writes->mutex);
    remove_offers(writes, first_block, end_block);
    LIST_FOREACH (write, &writes->in_flight, link) {
        if (write->file_block < end_block && first_block < write->file_block + write->block_count)
            is_in_flight = true;
    }
    pthread_mutex_unlock(&writes->mutex);
    return is_in_flight;
}

void first_writes_withdraw_all(struct first_writes *writes)
{
    struct first_write *write;
    pthread_mutex_lock(&writes->mutex);
    free(writes->slots);
    writes->slots = NULL;
    writes->receipts = NULL;
    LIST_FOREACH (write, &writes->in_flight, link)
        write->is_cancelled = true;
    pthread_mutex_unlock(&writes->mutex);
}

// Only this thread changes the pointer.
bool first_writes_has_offers(const struct first_writes *writes)
{
    return writes->receipts != NULL;
}

bool first_writes_has_done(const struct first_writes *writes)
{
    return atomic_load(&writes->done_count) > 0;
}

uint32_t first_writes_collect(struct first_writes *writes, const struct receipts *receipts,
                              void (*add)(void *context, uint64_t file_block, uint64_t block_count),
                              void *context)
{
    pthread_mutex_lock(&writes->mutex);
    struct done_write *done = writes->done;
    size_t done_count = atomic_exchange(&writes->done_count, 0);
    uint32_t receipt_count = receipts != NULL ? atomic_load(&receipts->count) : 0;
    writes->done = NULL;
    writes->done_capacity = 0;
    pthread_mutex_unlock(&writes->mutex);
    for (size_t i = 0; i < done_count; i++)
        add(context, done[i].file_block, done[i].block_count);
    free(done);
    return receipt_count;
}

bool first_writes_add_receipt(struct first_writes *writes, struct receipts *receipts,
                              const struct receipt *receipt)
{
    pthread_mutex_lock(&writes->mutex);
    bool is_added = receipts_add(receipts, receipt);
    pthread_mutex_unlock(&writes->mutex);
    return is_added;
}

bool first_writes_are_due(struct first_writes *writes, const struct receipts *receipts)
{
    pthread_mutex_lock(&writes->mutex);
    bool is_due = receipts_are_due(receipts);
    pthread_mutex_unlock(&writes->mutex);
    return is_due;
}

void first_writes_drop_receipts(struct first_writes *writes, struct receipts *receipts,
                                uint32_t count)
{
    pthread_mutex_lock(&writes->mutex);
    receipts_drop(receipts, count);
    writes->has_asked_for_commit = false;
    pthread_mutex_unlock(&writes->mutex);
}
