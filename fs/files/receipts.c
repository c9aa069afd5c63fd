// SPDX-License-Identifier: Apache-2.0
#include "fs/files/receipts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/data/data_io.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/held_appends.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/files/spare_blocks.h"
#include "fs/files/write_offers.h"
#include "fs/lanes/first_writes.h"
#include "fs/maps/map_debts.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

bool receipts_need_checksums(const struct open_inode *open)
{
    return open->owner_lock == NULL ||
           (open->volume->device->has_volatile_cache && !SABOTAGE(receipt_unchecked_in_cache));
}

bool receipts_allow_overwrites(const struct open_inode *open)
{
    return !receipts_need_checksums(open) && !open->has_had_checksums;
}

bool receipts_have_owned_blocks(const struct open_inode *open)
{
    struct journal_status status;
    journal_status_get(open->volume->journal, &status);
    return open->owed_ticket <= status.ticket_durable;
}

bool receipts_note(struct open_inode *open, const struct extent *run, const void *data,
                   unsigned flags)
{
    if (run->block_count > RECEIPT_BLOCKS_MAX)
        return false;
    struct receipt receipt = {
        .file_block = run->file_block,
        .volume_block = run->volume_block,
        .block_count = (uint16_t)run->block_count,
        .flags = (uint16_t)flags,
    };
    open->has_had_checksums |= receipts_need_checksums(open);
    if (receipts_need_checksums(open))
        receipt.checksum = crc32c(0, data, run->block_count * BLOCK_BYTES);
    else
        receipt.flags |= RECEIPT_UNCHECKED;
    return first_writes_add_receipt(write_offers_of(open), open->receipts, &receipt);
}

// An export commits a new size at once, and has no flag that would protect the record.
void receipts_note_size(struct open_inode *open)
{
    const struct receipt receipt = {.file_block = open->size,
                                    .volume_block = atomic_load(&open->pass.modified_ns),
                                    .flags = RECEIPT_SIZE};
    bool is_added = open->receipts != NULL && open->owner_lock == NULL &&
                    first_writes_add_receipt(write_offers_of(open), open->receipts, &receipt);
    open->recorded_size = is_added ? open->size : 0;
}

bool receipts_announce_held(struct open_inode *open)
{
    return open->receipts == NULL ||
           first_writes_add_receipt(write_offers_of(open), open->receipts,
                                    &(struct receipt){.flags = RECEIPT_HELD});
}

void receipts_settle_all(struct open_inode *open)
{
    if (open->receipts != NULL)
        atomic_store(&open->receipts->settled_count, atomic_load(&open->receipts->count));
}

// On a full volume the repetition might lack a node for the map.
bool receipts_can_take_hole(struct open_inode *open)
{
    return open->receipts != NULL && open->owner_lock == NULL && !allocator_is_short(open->volume);
}

bool receipts_note_hole(struct open_inode *open, uint64_t file_block, uint64_t block_count)
{
    const struct receipt receipt = {
        .file_block = file_block, .volume_block = block_count, .flags = RECEIPT_HOLE};
    bool is_added = open->receipts != NULL &&
                    first_writes_add_receipt(write_offers_of(open), open->receipts, &receipt);
    open->has_hole_records |= is_added;
    return is_added;
}

// --- the next worker -----------------------------------------------------------------------------

static bool is_settled(const struct receipts *receipts, uint32_t index)
{
    return index < receipts->settled_count || (receipts->all[index].flags & RECEIPT_SETTLED) != 0;
}

// Sizes only rise between two flushes. Without the flag another node has written the file since,
// perhaps where the appended bytes were, and whatever the size is now.
static int restore_size(struct open_inode *open, struct inode *inode)
{
    const struct receipts *receipts = open->receipts;
    const struct receipt *last = NULL;
    for (uint32_t i = 0; i < receipts->count; i++) {
        if ((receipts->all[i].flags & RECEIPT_SIZE) != 0 && is_settled(receipts, i))
            last = &receipts->all[i];
    }
    if (last == NULL || SABOTAGE(resume_size_forgotten))
        return 0;
    if (!intent_flag_is_set(inode) || last->file_block > FORMAT_FILE_BYTES_MAX)
        return -ESTALE;
    if (last->file_block <= open_inode_size(open, inode))
        return 0;
    open->has_size = true;
    open->size = last->file_block;
    pass_grow(&open->pass, open->size);
    atomic_store(&open->pass.modified_ns, last->volume_block);
    return 0;
}

// Without the flag another node has written the file since, perhaps there.
static int restore_hole(struct open_inode *open, struct inode *inode, const struct receipt *receipt)
{
    if (!intent_flag_is_set(inode) || receipt->file_block > EXTENT_FILE_BLOCKS ||
        receipt->volume_block > EXTENT_FILE_BLOCKS - receipt->file_block)
        return -ESTALE;
    if (SABOTAGE(memory_hole_forgotten))
        return 0;
    open->has_hole_records = true;
    open_inode_note_write(open);
    return file_blocks_discard(inode, receipt->file_block, receipt->volume_block);
}

static bool announces_held(const struct receipts *receipts)
{
    for (uint32_t i = 0; i < receipts->count; i++) {
        if ((receipts->all[i].flags & RECEIPT_HELD) != 0)
            return true;
    }
    return false;
}

// What lies behind the size was never answered.
static bool is_in_file(const struct open_inode *open, struct inode *inode,
                       const struct receipt *receipt)
{
    uint64_t size_blocks = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    return receipt->block_count > 0 && receipt->block_count <= RECEIPT_BLOCKS_MAX &&
           receipt->file_block < size_blocks &&
           receipt->block_count <= size_blocks - receipt->file_block &&
           geometry_is_data_range(&inode->volume->geometry, receipt->volume_block,
                                  receipt->block_count);
}

// A node that took the file over on a full volume may have written zeros around its own writes,
// and so over this one (rule 86). -ESTALE if the block may be such a one.
static int check_not_zeroed(struct inode *inode, uint64_t file_block, const uint8_t *bytes)
{
    struct extent run;
    if (inode_is_claimed(inode) || bytes[0] != 0 || memcmp(bytes, bytes + 1, BLOCK_BYTES - 1) != 0)
        return 0;
    int result = file_map_lookup(inode, NULL, file_block, &run);
    return result == 0 && run.state == EXTENT_WRITTEN_RUN && !run.is_shared ? -ESTALE : result;
}

// 1: the LUN has what was written; 0: it has not; or an error.
static int verify(struct inode *inode, const struct receipt *receipt, bool was_acknowledged)
{
    struct volume *volume = inode->volume;
    if ((receipt->flags & RECEIPT_UNCHECKED) != 0)
        return 1;
    size_t bytes = (size_t)receipt->block_count * BLOCK_BYTES;
    struct data_piece piece = {receipt->volume_block, receipt->block_count,
                               block_buffer_new(bytes)};
    int result = data_io_read(volume, &piece, 1);
    if (result == 0)
        result =
            crc32c(0, piece.buffer, bytes) == receipt->checksum || SABOTAGE(receipt_unverified);
    bool is_first_write = (receipt->flags & RECEIPT_COPY) == 0;
    for (size_t i = 0;
         result == 0 && was_acknowledged && is_first_write && i < receipt->block_count; i++)
        result = check_not_zeroed(inode, receipt->file_block + i,
                                  (uint8_t *)piece.buffer + i * BLOCK_BYTES);
    free(piece.buffer);
    return result;
}

// The shared `run` becomes the copy of it at `place`. -ENOENT: those are not spare blocks.
static int redeem_copy(struct open_inode *open, struct inode *inode, uint64_t place,
                       struct extent *run)
{
    struct pending_copy copy = {.file_block = run->file_block};
    int result = spare_blocks_locate(inode, place, run->block_count, &copy.spare);
    if (result != 0 || SABOTAGE(receipt_copy_forgotten))
        return result;
    run->block_count = copy.spare.block_count;
    pending_copies_reserve(&open->copies, &copy.spare);
    open_inode_add_copy(open, &copy, NULL);
    return 0;
}

// Blocks that the file does not own were allocated by a transaction that was lost: their write has
// not been answered.
static int redeem(struct open_inode *open, struct inode *inode, const struct receipt *receipt)
{
    struct extent run;
    for (uint64_t done = 0; done < receipt->block_count; done += run.block_count) {
        uint64_t place = receipt->volume_block + done, left = receipt->block_count - done;
        int result = file_map_lookup(inode, open, receipt->file_block + done, &run);
        if (result != 0)
            return result;
        run.block_count = run.block_count < left ? run.block_count : left;
        if ((receipt->flags & RECEIPT_COPY) != 0)
            result = run.is_shared ? redeem_copy(open, inode, place, &run) : 0;
        else if (run.state == EXTENT_HOLE)
            result = spare_blocks_place_again(inode, place, &run);
        if (result != 0)
            return result == -ENOENT ? 0 : result;
        if (run.state != EXTENT_UNWRITTEN_RUN || run.volume_block != place)
            continue;
        result = run.is_frozen ? map_debts_own_promised_leaf(inode, run.file_block) : 0;
        if (result != 0 && result != -ENOSPC) // the flush tries what else there is
            return result;
        open_inode_add_written(open, &run, NULL);
    }
    return 0;
}

static int check_written(struct open_inode *open, struct inode *inode,
                         const struct receipt *receipt)
{
    struct extent run;
    for (uint64_t done = 0; done < receipt->block_count; done += run.block_count) {
        int result = file_map_lookup(inode, open, receipt->file_block + done, &run);
        if (result != 0)
            return result;
        if (run.state != EXTENT_WRITTEN_RUN || run.volume_block != receipt->volume_block + done)
            return -ESTALE;
    }
    return 0;
}

// 1: the file has a later copy of the blocks of record `index`; 0: it has not; or an error.
static int is_replaced(struct open_inode *open, struct inode *inode, uint32_t index)
{
    const struct receipts *receipts = open->receipts;
    const struct receipt *receipt = &receipts->all[index];
    if ((receipt->flags & RECEIPT_COPY) == 0)
        return 0;
    for (uint32_t i = index + 1; i < receipts->count; i++) {
        const struct receipt *later = &receipts->all[i];
        if (later->file_block != receipt->file_block || !is_in_file(open, inode, later))
            continue;
        int result = check_written(open, inode, later);
        if (result != -ESTALE)
            return result == 0 ? 1 : result;
    }
    return 0;
}

static int restore(struct open_inode *open, struct inode *inode, uint32_t index)
{
    const struct receipt *receipt = &open->receipts->all[index];
    if ((receipt->flags & RECEIPT_HOLE) != 0 && is_settled(open->receipts, index))
        return restore_hole(open, inode, receipt);
    if (!is_in_file(open, inode, receipt))
        return 0;
    int result = is_replaced(open, inode, index);
    if (result != 0)
        return result == 1 ? 0 : result;
    result = verify(inode, receipt, is_settled(open->receipts, index));
    return result == 1 ? redeem(open, inode, receipt) : result;
}

// The newest first, because of two copies of the same blocks the later one counts.
int receipts_restore(struct open_inode *open, struct inode *inode)
{
    const struct receipts *receipts = open->receipts;
    uint32_t count = atomic_load(&receipts->count);
    if (count > 0 &&
        (receipts->version == 0 || receipts->version > RECEIPTS_VERSION || count > RECEIPTS_MAX))
        return -EPROTO;
    int result = restore_size(open, inode);
    if (result == 0 && announces_held(receipts))
        result = held_appends_restore(open, inode);
    for (uint32_t i = 0; i < count && result == 0; i++)
        result = restore(open, inode, SABOTAGE(receipt_copy_older_wins) ? i : count - 1 - i);
    return result;
}

// Notes are of unwritten blocks, and so in no order with the records of copies.
static int restore_notes(struct open_inode *open, struct inode *inode,
                         const struct receipt_ring *ring)
{
    uint64_t added_count = ring->added_count;
    int result = added_count - ring->ended_count <= RECEIPT_NOTES_MAX ? 0 : -EPROTO;
    for (uint64_t i = ring->ended_count; i < added_count && result == 0; i++) {
        const struct receipt_note *note = &ring->all[i % RECEIPT_NOTES_MAX];
        const struct receipt receipt = {.file_block = note->file_block,
                                        .volume_block = note->volume_block,
                                        .block_count = (uint16_t)note->block_count};
        result = is_in_file(open, inode, &receipt) ? redeem(open, inode, &receipt) : 0;
    }
    return result;
}

int receipts_redeem(struct open_inode *open, struct inode *inode, const struct receipt_ring *ring)
{
    int result = receipts_restore(open, inode);
    if (result == 0 && ring != NULL && receipts_have_ring(open->receipts) &&
        !SABOTAGE(route_note_forgotten))
        result = restore_notes(open, inode, ring);
    return result != 0 ? result : open_inode_flush(open, inode);
}

int receipts_check_acknowledged(struct open_inode *open, struct inode *inode)
{
    const struct receipts *receipts = open->receipts;
    int result = 0;
    for (uint32_t i = 0; i < receipts->count && result == 0; i++) {
        if (is_settled(receipts, i))
            result = check_written(open, inode, &receipts->all[i]);
        if (result == -ESTALE && is_replaced(open, inode, i) == 1)
            result = 0;
    }
    return result;
}
