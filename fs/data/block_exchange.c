// SPDX-License-Identifier: Apache-2.0
#include "fs/data/block_exchange.h"

#include "base/sabotage.h"
#include "fs/structures/map_reserve.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

struct exchange_change {
    const struct block_exchange *exchanges;
    unsigned count;
    uint64_t past_block; // where the old ones go
};

static enum extent_state state_after(const struct block_exchange *exchange, unsigned index)
{
    enum extent_state state = exchange->old[index].state;
    return exchange->is_written || state == EXTENT_HOLE ? EXTENT_WRITTEN_RUN : state;
}

// The parts from `*index` on that get the same state.
static int exchange_run(struct transaction *t, const struct block_exchange *exchange,
                        uint64_t past_block, unsigned *index)
{
    enum extent_state state = state_after(exchange, *index);
    uint64_t base = exchange->old[0].file_block, first = exchange->old[*index].file_block;
    struct extent spare = exchange->spare;
    int result = 0;
    spare.file_block += first - base;
    spare.volume_block += first - base;
    for (; result == 0 && *index < exchange->count && state_after(exchange, *index) == state;
         ++*index) {
        const struct extent *old = &exchange->old[*index];
        spare.block_count = extent_end(old) - first;
        if (old->state != EXTENT_HOLE)
            result = extent_map_move(exchange->inode, t->handle, old,
                                     past_block + (old->file_block - base), EXTENT_WRITTEN_RUN);
    }
    return result != 0 ? result : extent_map_move(exchange->inode, t->handle, &spare, first, state);
}

static int exchange_all(struct transaction *t, void *context)
{
    const struct exchange_change *change = context;
    const struct block_exchange *exchange = change->exchanges;
    struct inode *inode = exchange->inode;
    uint64_t past_block = change->past_block;
    int result = 0;
    transaction_change_inode(t, inode);
    for (; exchange < change->exchanges + change->count && result == 0; exchange++) {
        for (unsigned i = 0; i < exchange->count && result == 0;)
            result = exchange_run(t, exchange, past_block, &i);
        past_block += extent_end(&exchange->old[exchange->count - 1]) - exchange->old->file_block;
    }
    if (inode_has_map_tree(inode))
        t->volume->upcalls->past_blocks_note(t->volume, inode->number);
    if (!SABOTAGE(copy_skip_data_flush))
        journal_transaction_needs_data_flush(t->handle);
    return result;
}

int block_exchange_run_all(const struct block_exchange *exchanges, unsigned count)
{
    struct inode *inode = exchanges->inode;
    struct exchange_change change = {.exchanges = exchanges, .count = count};
    struct transaction t;
    int result = map_tree_next_past_block(inode, &change.past_block);
    if (result != 0)
        return result;
    transaction_init_for_guest(&t, inode, inode->number);
    t.is_owed = true; // unless the file gets more data
    transaction_add_credits(&t, 1);
    for (const struct block_exchange *each = exchanges; each < exchanges + count; each++) {
        for (unsigned i = 0; i < each->count; i++)
            t.is_owed &= each->old[i].state != EXTENT_HOLE;
        // In the file, and behind it.
        transaction_add_cost(&t, extent_map_change_cost(inode, 5 * each->count));
        transaction_add_cost(&t, extent_map_change_cost(inode, 4 * each->count));
    }
    return exchanges->is_owed ? map_reserve_run(&t, inode, exchange_all, &change)
                              : transaction_run(&t, exchange_all, &change);
}

int block_exchange_run(const struct block_exchange *exchange)
{
    return block_exchange_run_all(exchange, 1);
}
