// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/receipt_table.h"

enum { BLOCKS_MAX = 65536 }; // 256 MiB: the next worker reads them all while the guest waits

bool receipts_are_full(const struct receipts *receipts)
{
    return atomic_load(&receipts->count) >= RECEIPTS_MAX || receipts->block_count >= BLOCKS_MAX;
}

bool receipts_are_due(const struct receipts *receipts)
{
    return atomic_load(&receipts->count) >= RECEIPTS_MAX / 4 * 3 ||
           receipts->block_count >= BLOCKS_MAX / 4 * 3;
}

bool receipts_add(struct receipts *receipts, const struct receipt *receipt)
{
    uint32_t count = atomic_load_explicit(&receipts->count, memory_order_relaxed);
    if (receipts_are_full(receipts))
        return false;
    if ((receipt->flags & RECEIPT_UNCHECKED) != 0)
        receipts->version = RECEIPTS_VERSION_UNCHECKED;
    else if ((receipt->flags & (RECEIPT_HELD | RECEIPT_HOLE)) != 0)
        receipts->version = RECEIPTS_VERSION;
    else if (count == 0 || receipts->version < RECEIPTS_VERSION_CHECKED)
        receipts->version = RECEIPTS_VERSION_CHECKED;
    receipts->block_count += receipt->block_count;
    receipts->all[count] = *receipt;
    atomic_store_explicit(&receipts->count, count + 1, memory_order_release);
    return true;
}

// The record is empty while its fields are a mixture of the old and the new ones.
static void overwrite(struct receipt *to, const struct receipt *from)
{
    to->block_count = 0;
    atomic_signal_fence(memory_order_seq_cst);
    to->file_block = from->file_block;
    to->volume_block = from->volume_block;
    to->flags = from->flags;
    to->checksum = from->checksum;
    atomic_signal_fence(memory_order_seq_cst);
    to->block_count = from->block_count;
    atomic_signal_fence(memory_order_seq_cst);
}

// Until the count is lowered, the table has some records twice and some that are committed.
// Applying either changes nothing.
void receipts_drop(struct receipts *receipts, uint32_t count)
{
    uint32_t total = atomic_load(&receipts->count), block_count = 0;
    uint32_t kept = total > count ? total - count : 0;
    if (count == 0)
        return;
    for (uint32_t i = 0; i < kept; i++) {
        overwrite(&receipts->all[i], &receipts->all[count + i]);
        block_count += receipts->all[i].block_count;
    }
    atomic_store(&receipts->settled_count, 0);
    atomic_store(&receipts->count, kept);
    receipts->block_count = block_count;
}

bool receipts_have_ring(const struct receipts *receipts)
{
    return atomic_load(&receipts->count) > 0 && receipts->version == RECEIPTS_VERSION_UNCHECKED;
}

bool receipts_announce_ring(struct receipts *receipts)
{
    return receipts_have_ring(receipts) ||
           receipts_add(receipts, &(struct receipt){.flags = RECEIPT_UNCHECKED});
}

// The version counts only while there is a record, so the last one stays, and is emptied.
void receipts_drop_beside_ring(struct receipts *receipts, uint32_t count)
{
    uint32_t total = atomic_load(&receipts->count);
    if (count >= total && total > 0) {
        count = total - 1;
        receipts->block_count -= receipts->all[count].block_count;
        receipts->all[count].block_count = 0;
    }
    receipts_drop(receipts, count);
}

void receipts_clear(struct receipts *receipts)
{
    atomic_store(&receipts->settled_count, 0);
    atomic_store(&receipts->count, 0);
    receipts->block_count = 0;
}
