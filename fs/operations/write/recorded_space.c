// SPDX-License-Identifier: Apache-2.0
#include "fs/operations/write/recorded_space.h"

#include <errno.h>
#include <sys/param.h>

#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/files/write_offers.h"
#include "fs/operations/write/writing.h"

enum {
    RANGE_BYTES_MAX = 4 << 20, // two of qcow2's largest clusters
    GAP_BYTES_MAX = 1 << 20,   // the clusters of a deep queue arrive in any order
};

static bool has_records(const struct open_inode *open)
{
    return open->receipts != NULL && open->owner_lock == NULL;
}

// Behind the size they are given back at the last close, as those of appends are.
static int allocate_ahead(struct open_inode *open, struct inode *inode, const struct extent *hole,
                          uint64_t end_block)
{
    uint64_t wanted = MAX(writing_next_ahead(open), end_block - hole->file_block), allocated;
    int result =
        file_blocks_allocate(inode, hole->file_block, MIN(wanted, hole->block_count), &allocated);
    if (result == 0)
        open_inode_note_ahead(open, hole->file_block, hole->file_block + allocated);
    return result;
}

// 1 if all blocks are unwritten now. Holes from `size_block` on are filled for that.
static int have_unwritten(struct open_inode *open, struct inode *inode, uint64_t block,
                          uint64_t end_block, uint64_t size_block)
{
    while (block < end_block) {
        struct extent run;
        int result = file_map_lookup(inode, open, block, &run);
        if (result != 0)
            return result;
        if (run.state == EXTENT_HOLE && block >= size_block)
            result = allocate_ahead(open, inode, &run, end_block);
        else if (run.state == EXTENT_UNWRITTEN_RUN && !run.is_frozen && !run.is_shared)
            block += run.block_count;
        else
            return 0;
        if (result != 0)
            return result == -ENOSPC || result == -EDQUOT ? 0 : result;
    }
    return 1;
}

// A partial last block would have to be zeroed on the LUN (rule 33).
static bool may_grow(const struct open_inode *open, uint64_t size, uint64_t offset)
{
    return size % BLOCK_BYTES == 0 && offset <= size + GAP_BYTES_MAX &&
           !allocator_is_short(open->volume);
}

int recorded_space_zero(struct open_inode *open, struct inode *inode, uint64_t offset, uint64_t end,
                        bool keeps_size)
{
    const uint64_t size = open_inode_size(open, inode);
    if (!has_records(open) || (offset | end) % BLOCK_BYTES != 0 || end - offset > RANGE_BYTES_MAX ||
        open->held != NULL || open->has_hole_records ||
        (end > size && (keeps_size || !may_grow(open, size, offset))))
        return 0;
    int result = first_writes_are_due(write_offers_of(open), open->receipts)
                     ? open_inode_flush_so_far(open, inode)
                     : 0;
    if (result != 0)
        return result;
    write_offers_take_back(open, offset / BLOCK_BYTES, end / BLOCK_BYTES);
    result = have_unwritten(open, inode, offset / BLOCK_BYTES, end / BLOCK_BYTES,
                            howmany(size, BLOCK_BYTES));
    if (result != 1)
        return result;
    open->has_written = true;
    result =
        end > size && !SABOTAGE(memory_growth_without_flag) ? intent_flag_raise(open, inode) : 0;
    if (result != 0)
        return result;
    open_inode_note_write(open);
    open_inode_grow(open, inode, end);
    return 1;
}

int recorded_space_punch(struct open_inode *open, struct inode *inode, uint64_t offset,
                         uint64_t end)
{
    struct extent run;
    if (!has_records(open))
        return 0;
    int result = file_map_lookup(inode, open, offset / BLOCK_BYTES, &run);
    if (result != 0 || run.state != EXTENT_HOLE || extent_end(&run) < howmany(end, BLOCK_BYTES))
        return result;
    open_inode_note_write(open);
    return 1;
}
