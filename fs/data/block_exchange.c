// SPDX-License-Identifier: Apache-2.0
#include "fs/data/block_exchange.h"

#include "base/sabotage.h"
#include "fs/structures/map_reserve.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

struct exchange_change {
    const struct block_exchange *exchange;
    uint64_t past_block; // where the old ones go
};

static enum extent_state state_after(const struct block_exchange *exchange, unsigned index)
{
    enum extent_state state = exchange->old[index].state;
    return exchange->is_written || state == EXTENT_HOLE ? EXTENT_WRITTEN_RUN : state;
}

// The parts from `*index` on that get the same state.
static int exchange_run(struct transaction *t, const struct exchange_change *change,
                        unsigned *index)
{
    const struct block_exchange *exchange = change->exchange;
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
            result =
                extent_map_move(exchange->inode, t->handle, old,
                                change->past_block + (old->file_block - base), EXTENT_WRITTEN_RUN);
    }
    return result != 0 ? result : extent_map_move(exchange->inode, t->handle, &spare, first, state);
}

static int exchange_all(struct transaction *t, void *context)
{
    const struct exchange_change *change = context;
    const struct block_exchange *exchange = change->exchange;
    int result = 0;
    transaction_change_inode(t, exchange->inode);
    for (unsigned i = 0; i < exchange->count && result == 0;)
        result = exchange_run(t, change, &i);
    if (inode_has_map_tree(exchange->inode))
        t->volume->upcalls->past_blocks_note(t->volume, exchange->inode->number);
    if (!SABOTAGE(copy_skip_data_flush))
        journal_transaction_needs_data_flush(t->handle);
    return result;
}

int block_exchange_run(const struct block_exchange *exchange)
{
    struct inode *inode = exchange->inode;
    struct exchange_change change = {.exchange = exchange};
    struct transaction t;
    int result = map_tree_next_past_block(inode, &change.past_block);
    if (result != 0)
        return result;
    transaction_init(&t, inode->volume, inode->number);
    t.is_owed = true; // unless the file gets more data
    for (unsigned i = 0; i < exchange->count; i++)
        t.is_owed &= exchange->old[i].state != EXTENT_HOLE;
    transaction_add_credits(&t, 1);
    // In the file, and behind it.
    transaction_add_cost(&t, extent_map_change_cost(inode, 5 * exchange->count));
    transaction_add_cost(&t, extent_map_change_cost(inode, 4 * exchange->count));
    return exchange->is_owed ? map_reserve_run(&t, inode, exchange_all, &change)
                             : transaction_run(&t, exchange_all, &change);
}
