// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/first_writes.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/lanes/offer_windows.h"
#include "fs/lanes/pass.h"
#include "fs/lanes/receipt_table.h"

struct done_write {
    uint64_t file_block, block_count;
};

struct first_writes {
    pthread_mutex_t mutex;
    struct receipts *receipts; // NULL: nothing is offered
    struct offer_windows offers;
    LIST_HEAD(, first_write) in_flight;
    struct done_write *done;
    _Atomic size_t done_count;
    size_t done_capacity;
    bool has_asked_for_commit, needs_checksums;
    struct receipt_ring *ring; // NULL: none
    uint64_t taken_count;      // of its notes; they are in `done`, or collected
    bool is_shared;            // the kernel may have offers
};

// --- I/O threads ---------------------------------------------------------------------------------

static bool are_due(const struct first_writes *writes, const struct receipts *receipts)
{
    const struct receipt_ring *ring = writes->ring;
    return receipts_are_due(receipts) ||
           (ring != NULL && ring->added_count - ring->ended_count >= RECEIPT_NOTES_DUE);
}

// When a commit is due, one write is sent to the metadata thread to start it.
static bool has_room(struct first_writes *writes)
{
    if (!writes->has_asked_for_commit && are_due(writes, writes->receipts)) {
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
    bool has_begun = offer_windows_find(&writes->offers, write->file_block, write->block_count,
                                        &write->volume_block) &&
                     has_room(writes);
    if (has_begun) {
        write->needs_checksum = writes->needs_checksums;
        if (!SABOTAGE(receipt_offer_stays))
            offer_windows_remove(&writes->offers, write->file_block,
                                 write->file_block + write->block_count);
        LIST_INSERT_HEAD(&writes->in_flight, write, link);
    }
    pthread_mutex_unlock(&writes->mutex);
    return has_begun;
}

static void add_done(struct first_writes *writes, uint64_t file_block, uint64_t block_count)
{
    size_t count = atomic_load(&writes->done_count);
    if (count == writes->done_capacity) {
        writes->done_capacity = count == 0 ? 64 : 2 * count;
        writes->done = memory_resize(writes->done, writes->done_capacity, sizeof(*writes->done));
    }
    writes->done[count] = (struct done_write){file_block, block_count};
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
        add_done(writes, write->file_block, write->block_count);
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

struct receipt_ring *first_writes_share(struct pass *pass, uint64_t offset,
                                        struct offer_window *windows, unsigned *count)
{
    struct first_writes *writes = atomic_load(&pass->first_writes);
    unsigned count_max = *count;
    if (writes == NULL)
        return NULL;
    pthread_mutex_lock(&writes->mutex);
    struct receipt_ring *ring = writes->needs_checksums ? NULL : writes->ring;
    uint64_t index = offset / BLOCK_BYTES / OFFER_WINDOW_BLOCKS;
    *count = ring != NULL && offer_windows_copy(&writes->offers, index, windows);
    while (ring != NULL && *count < count_max &&
           offer_windows_copy(&writes->offers, ++index, &windows[*count]))
        ++*count;
    bool is_shared = *count > 0 && receipts_announce_ring(writes->receipts);
    writes->is_shared |= is_shared;
    pthread_mutex_unlock(&writes->mutex);
    return is_shared ? ring : NULL;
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
    offer_windows_clear(&writes->offers);
    free(writes->done);
    free(writes);
}

static void take_notes(struct first_writes *writes)
{
    uint64_t added_count = writes->ring != NULL ? writes->ring->added_count : 0;
    for (; writes->taken_count < added_count; writes->taken_count++) {
        const struct receipt_note *note =
            &writes->ring->all[writes->taken_count % RECEIPT_NOTES_MAX];
        offer_windows_remove(&writes->offers, note->file_block,
                             note->file_block + note->block_count);
        add_done(writes, note->file_block, note->block_count);
    }
}

void first_writes_set_ring(struct first_writes *writes, struct receipt_ring *ring)
{
    pthread_mutex_lock(&writes->mutex);
    take_notes(writes);
    writes->ring = ring;
    writes->taken_count = ring != NULL ? ring->added_count : 0;
    pthread_mutex_unlock(&writes->mutex);
}

static void remove_offers_in_use(struct first_writes *writes)
{
    const struct first_write *write;
    LIST_FOREACH (write, &writes->in_flight, link)
        offer_windows_remove(&writes->offers, write->file_block,
                             write->file_block + write->block_count);
    for (size_t i = 0; i < atomic_load(&writes->done_count); i++) {
        const struct done_write *done = &writes->done[i];
        offer_windows_remove(&writes->offers, done->file_block,
                             done->file_block + done->block_count);
    }
}

void first_writes_offer(struct first_writes *writes, struct receipts *receipts,
                        const struct pass_extent *unwritten, bool needs_checksums)
{
    pthread_mutex_lock(&writes->mutex);
    writes->needs_checksums = needs_checksums;
    writes->receipts = receipts;
    offer_windows_add(&writes->offers, unwritten);
    if (!SABOTAGE(receipt_offered_twice))
        remove_offers_in_use(writes);
    pthread_mutex_unlock(&writes->mutex);
}

bool first_writes_withdraw(struct first_writes *writes, uint64_t first_block, uint64_t end_block)
{
    const struct first_write *write;
    bool is_in_flight = false;
    pthread_mutex_lock(&writes->mutex);
    offer_windows_remove(&writes->offers, first_block, end_block);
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
    offer_windows_clear(&writes->offers);
    writes->receipts = NULL;
    writes->is_shared = false;
    LIST_FOREACH (write, &writes->in_flight, link)
        write->is_cancelled = true;
    pthread_mutex_unlock(&writes->mutex);
}

// Only this thread changes the pointer.
bool first_writes_has_offers(const struct first_writes *writes)
{
    return writes->receipts != NULL;
}

bool first_writes_need_checksums(const struct first_writes *writes)
{
    return writes->needs_checksums;
}

bool first_writes_has_done(const struct first_writes *writes)
{
    return atomic_load(&writes->done_count) > 0 ||
           (writes->ring != NULL && writes->ring->added_count != writes->taken_count &&
            !SABOTAGE(route_note_not_collected));
}

struct receipt_counts
first_writes_collect(struct first_writes *writes, const struct receipts *receipts,
                     void (*add)(void *context, uint64_t file_block, uint64_t block_count),
                     void *context)
{
    pthread_mutex_lock(&writes->mutex);
    take_notes(writes);
    struct done_write *done = writes->done;
    size_t done_count = atomic_exchange(&writes->done_count, 0);
    const struct receipt_counts counts = {receipts != NULL ? atomic_load(&receipts->count) : 0,
                                          writes->taken_count};
    writes->done = NULL;
    writes->done_capacity = 0;
    pthread_mutex_unlock(&writes->mutex);
    for (size_t i = 0; i < done_count; i++)
        add(context, done[i].file_block, done[i].block_count);
    free(done);
    return counts;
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
    bool is_due = are_due(writes, receipts);
    pthread_mutex_unlock(&writes->mutex);
    return is_due;
}

void first_writes_drop_receipts(struct first_writes *writes, struct receipts *receipts,
                                struct receipt_counts counts)
{
    struct receipt_ring *ring = writes->ring;
    pthread_mutex_lock(&writes->mutex);
    if (ring != NULL)
        ring->ended_count =
            SABOTAGE(route_note_dropped_uncommitted) ? ring->added_count : counts.in_ring;
    if (ring != NULL && (writes->is_shared || ring->added_count != ring->ended_count))
        receipts_drop_beside_ring(receipts, counts.in_table);
    else
        receipts_drop(receipts, counts.in_table);
    writes->has_asked_for_commit = false;
    pthread_mutex_unlock(&writes->mutex);
}
