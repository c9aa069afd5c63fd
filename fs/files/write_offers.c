// SPDX-License-Identifier: Apache-2.0
#include "fs/files/write_offers.h"

#include "base/sabotage.h"
#include "fs/files/file_map.h"
#include "fs/files/inode_table_private.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/lanes/first_writes.h"
#include "fs/volume/volume.h"

enum {
    AROUND_BLOCKS = 256,      // 1 MiB: what a random write allocates
    AHEAD_BLOCKS_MAX = 16384, // 64 MiB of an extent that reaches further
};

static struct first_writes *existing(const struct open_inode *open)
{
    return atomic_load(&open->pass.first_writes);
}

struct first_writes *write_offers_of(struct open_inode *open)
{
    if (existing(open) == NULL)
        atomic_store(&open->pass.first_writes, first_writes_new());
    return existing(open);
}

// --- offering ------------------------------------------------------------------------------------

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static bool may_offer(const struct open_inode *open)
{
    return open->receipts != NULL &&
           (receipts_have_owned_blocks(open) || SABOTAGE(receipt_offered_unowned));
}

// Without the blocks that the metadata thread is writing.
static void offer_run(struct open_inode *open, const struct extent *run, uint64_t end_block)
{
    uint64_t block = run->file_block;
    bool needs_checksums = receipts_need_checksums(open);
    // The array has turned its cache on. The kernel would write over blocks with a checksum.
    if (needs_checksums && write_offers_exist(open) && !first_writes_need_checksums(existing(open)))
        write_offers_end(open);
    open->has_had_checksums |= needs_checksums;
    while (block < end_block) {
        uint64_t stop = end_block;
        if (!block_ranges_is_held(&open->block_ranges, block, &stop)) {
            struct pass_extent part = {block, run->volume_block + (block - run->file_block),
                                       stop - block, false, false};
            first_writes_offer(write_offers_of(open), open->receipts, &part, needs_checksums);
        }
        block = stop;
    }
}

int write_offers_make(struct open_inode *open, struct inode *inode, uint64_t first_block,
                      uint64_t end_block)
{
    uint64_t size_blocks = inode_size(inode) / BLOCK_BYTES;
    uint64_t block = first_block / AROUND_BLOCKS * AROUND_BLOCKS;
    uint64_t end = (end_block + AROUND_BLOCKS - 1) / AROUND_BLOCKS * AROUND_BLOCKS;
    uint64_t limit = smaller(end + AHEAD_BLOCKS_MAX, size_blocks);
    while (block <= end && block < limit) {
        struct extent run;
        int result = file_map_lookup(inode, open, block, &run);
        if (result != 0 || !may_offer(open))
            return result;
        block += smaller(run.block_count, limit - block);
        if (run.state == EXTENT_UNWRITTEN_RUN && !run.is_frozen) // rule 94
            offer_run(open, &run, block);
    }
    // The timer commits what the I/O threads write.
    inode_table_note_dirty(open->table);
    return 0;
}

// --- ending --------------------------------------------------------------------------------------

void write_offers_take_back(struct open_inode *open, uint64_t first_block, uint64_t end_block)
{
    if (existing(open) == NULL)
        return;
    bool is_in_flight = !SABOTAGE(receipt_offer_beside_core) &&
                        first_writes_withdraw(existing(open), first_block, end_block);
    if (pass_withdraw_offers(&open->pass, first_block, end_block) || is_in_flight) {
        open_inode_begin_part_write(open);
        open_inode_end_part_write(open);
    }
    write_offers_collect(open);
}

void write_offers_end(struct open_inode *open)
{
    if (existing(open) == NULL || SABOTAGE(receipt_offer_outlives_map))
        return;
    first_writes_withdraw_all(existing(open));
    pass_withdraw_all_offers(&open->pass);
}

bool write_offers_exist(const struct open_inode *open)
{
    return existing(open) != NULL && first_writes_has_offers(existing(open));
}

// --- results -------------------------------------------------------------------------------------

bool write_offers_have_results(const struct open_inode *open)
{
    return existing(open) != NULL && first_writes_has_done(existing(open));
}

static void add_written(void *context, uint64_t file_block, uint64_t block_count)
{
    struct open_inode *open = context;
    written_ranges_add(&open->written, file_block, block_count);
}

struct receipt_counts write_offers_collect_counting(struct open_inode *open)
{
    return first_writes_collect(write_offers_of(open), open->receipts, add_written, open);
}

void write_offers_collect(struct open_inode *open)
{
    if (write_offers_have_results(open))
        write_offers_collect_counting(open);
}
