// SPDX-License-Identifier: Apache-2.0
// Each step of a payment asks again whether the node has other owners, since they can go at any
// time. They cannot come back.
//
//   it has    the next runs get an owner more ─► all have: the node gets one less
//   it has not    the runs paid so far get one less ─► none is left: the node is freed
#include "fs/files/map_debts.h"

#include <errno.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"
#include "journal/journal.h"

// What the count of one run costs in a reference tree of two levels.
enum { RUN_CREDITS = 32 };

struct payment {
    struct inode *inode;
    struct format_debt debt;
    struct format_map_runs runs; // of its node
    unsigned run_count;          // that one transaction may change
};

// --- the oldest debt -----------------------------------------------------------------------------

static const char *decode_runs(struct payment *payment, const struct tree_block_disk *disk)
{
    struct volume *volume = payment->inode->volume;
    struct format_node node;
    const char *reason = NULL;
    if (format_node_open(&node, disk->area, sizeof(disk->area), &reason) != 0)
        return reason;
    if (format_map_runs(&node, &volume->geometry, &payment->runs, &reason) != 0) {
        volume_look(volume); // one may be in a new group
        if (format_map_runs(&node, &volume->geometry, &payment->runs, &reason) != 0)
            return reason;
    }
    return payment->debt.paid_blocks > payment->runs.block_count ? "a debt is overpaid" : NULL;
}

static int load(struct payment *payment, struct inode *inode)
{
    struct cache *cache = inode->volume->cache;
    struct cache_block *block;
    payment->inode = inode;
    payment->run_count =
        MIN(MAP_DEBTS_STEP_MAX, journal_credits_max(inode->volume->journal) / RUN_CREDITS);
    int result = map_tree_oldest_debt(inode, &payment->debt);
    if (result != 0)
        return result;
    struct cache_identity identity = {payment->debt.node, inode->number, BLOCK_TYPE_TREE_NODE,
                                      inode->map.lock, .is_shared = true};
    result = cache_read(cache, &identity, &block);
    if (result != 0)
        return result;
    const char *reason = decode_runs(payment, (const struct tree_block_disk *)block->bytes);
    cache_put(block);
    if (reason == NULL)
        return 0;
    return cache_report_damage(cache, -ERROR_CORRUPT_TREE, "block %llu of owner %llu: %s",
                               (unsigned long long)identity.address,
                               (unsigned long long)inode->number, reason);
}

// The run that has block `*offset` of all runs, and the offset in it.
static unsigned run_at(const struct format_map_runs *runs, uint64_t *offset)
{
    unsigned index = 0;
    while (index < runs->count && *offset >= runs->all[index].block_count)
        *offset -= runs->all[index++].block_count;
    return index;
}

static void list_next(const struct payment *payment, struct counted_blocks *blocks)
{
    uint64_t offset = payment->debt.paid_blocks;
    blocks->all[0] = payment->debt.node;
    blocks->count = 1;
    for (unsigned i = run_at(&payment->runs, &offset);
         i < payment->runs.count && blocks->count <= payment->run_count; i++, offset = 0)
        blocks->all[blocks->count++] = payment->runs.all[i].start_block + offset;
}

int map_debts_look_ahead(struct inode *inode, struct counted_blocks *blocks)
{
    struct payment payment;
    int result = load(&payment, inode);
    if (result == 0)
        list_next(&payment, blocks);
    return result;
}

// --- paying --------------------------------------------------------------------------------------

static int raise_next(struct transaction *t, const struct format_map_runs *runs, uint64_t *paid)
{
    uint64_t offset = *paid, done = 0;
    const struct format_map_run *run = &runs->all[run_at(runs, &offset)];
    int result = allocator_share(&t->space, t->handle, run->start_block + offset,
                                 run->block_count - offset, &done);
    *paid += done;
    return result;
}

static int lower_last(struct transaction *t, const struct format_map_runs *runs, uint64_t *paid)
{
    uint64_t offset = *paid - 1, done = 0;
    const struct format_map_run *run = &runs->all[run_at(runs, &offset)];
    int result = allocator_give_up(&t->space, t->handle, run->start_block, offset + 1, &done);
    *paid -= done;
    return result;
}

static int end_debt(struct transaction *t, const struct payment *payment, bool has_other)
{
    uint64_t node = payment->debt.node, done;
    if (!has_other)
        cache_forget_shared(t->volume->cache, node, payment->inode->number);
    int result = has_other ? allocator_give_up(&t->space, t->handle, node, 1, &done)
                           : allocator_free_node(&t->space, t->handle, node);
    return result != 0 ? result : map_tree_remove_debt(payment->inode, t->handle, &payment->debt);
}

static int change_counts(struct transaction *t, void *context)
{
    const struct payment *payment = context;
    struct format_debt debt = payment->debt;
    bool has_other = false;
    transaction_change_inode(t, payment->inode);
    int result = allocator_has_other_owner(&t->space, debt.node, &has_other);
    uint64_t goal = has_other ? payment->runs.block_count : 0;
    for (unsigned i = 0; result == 0 && i < payment->run_count; i++) {
        if (debt.paid_blocks == goal || (!has_other && SABOTAGE(map_debt_paid_twice)))
            return end_debt(t, payment, has_other);
        result = has_other ? raise_next(t, &payment->runs, &debt.paid_blocks)
                           : lower_last(t, &payment->runs, &debt.paid_blocks);
    }
    return result != 0 ? result : map_tree_update_debt(payment->inode, t->handle, &debt);
}

static int pay(struct payment *payment)
{
    struct inode *inode = payment->inode;
    struct counted_blocks blocks;
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    list_next(payment, &blocks);
    for (unsigned i = 0; i < blocks.count && i <= payment->run_count; i++) {
        if (!allocator_want_free(&t.space, blocks.all[i]))
            payment->run_count = i - 1;
    }
    allocator_allow_margin(&t.space);
    allocator_want_sharing(&t.space, payment->run_count);
    transaction_add_space_changes(&t, payment->run_count + 1);
    transaction_add_cost(&t, tree_change_cost(&inode->tree, 1));
    return transaction_run(&t, change_counts, payment);
}

int map_debts_pay_some(struct inode *inode)
{
    struct payment payment;
    int result = load(&payment, inode);
    if (result != 0)
        return result;
    while (((result = pay(&payment)) == -ERROR_JOURNAL_FULL || result == -ENOSPC) &&
           payment.run_count > 1)
        payment.run_count /= 2;
    return result;
}

int map_debts_pay_all(struct inode *inode)
{
    int result;
    while ((result = map_debts_pay_some(inode)) == 0)
        coroutine_pause(inode->volume->scheduler);
    return result == -ENOENT ? 0 : result;
}

int map_debts_is_counted(struct inode *inode, const struct extent *run, bool *is_counted)
{
    struct format_debt debt;
    int result = map_tree_oldest_debt(inode, &debt);
    bool is_older = result == 0 && run->file_block >= FORMAT_FILE_PAST_BLOCK &&
                    extent_end(run) <= debt.past_block;
    *is_counted =
        !run->is_frozen && (result == -ENOENT || is_older || SABOTAGE(map_lowers_in_debt));
    return result == -ENOENT ? 0 : result;
}

// --- private nodes -------------------------------------------------------------------------------

struct owning {
    struct inode *inode;
    uint64_t file_block; // where the extent begins
    int (*own)(struct tree *tree, struct journal_handle *handle, struct tree_key key);
};

static int change_owner(struct transaction *t, void *context)
{
    const struct owning *owning = context;
    transaction_change_inode(t, owning->inode);
    return owning->own(&owning->inode->map, t->handle, map_tree_key(owning->file_block));
}

static int run_owning(struct owning owning, enum allocator_purpose purpose)
{
    struct transaction t;
    transaction_init(&t, owning.inode->volume, owning.inode->number);
    allocator_set_purpose(&t.space, purpose);
    t.is_owed = true; // the file gets no more data
    transaction_add_cost(&t, extent_map_change_cost(owning.inode, 1));
    return transaction_run(&t, change_owner, &owning);
}

static int take_over_path(struct inode *inode, uint64_t file_block, bool may_wait, bool *is_private)
{
    struct map_node node;
    int result;
    while ((result = map_tree_find(inode, file_block, MAP_CHILD_MARKS, &node)) == 0 &&
           node.marks != 0) {
        uint64_t sole;
        result = may_wait ? allocator_count_sole_waiting(inode->volume, node.address, 1, &sole)
                          : allocator_count_sole(inode->volume, node.address, 1, &sole);
        if (result == 0 && sole > 0)
            result = run_owning((struct owning){inode, file_block, tree_take_over},
                                ALLOCATOR_FOR_FREEING);
        if (result != 0 || sole == 0)
            return result;
    }
    *is_private = result == 0;
    return result;
}

int map_debts_take_over(struct inode *inode, uint64_t file_block, bool may_wait, bool *is_private)
{
    struct format_debt debt;
    struct extent extent;
    *is_private = !inode_has_map_tree(inode);
    if (*is_private || SABOTAGE(space_never_takes_over))
        return 0;
    int result = may_wait ? map_debts_pay_all(inode) : 0;
    if (result == 0)
        result = SABOTAGE(map_trusts_in_debt) ? -ENOENT : map_tree_oldest_debt(inode, &debt);
    if (result != -ENOENT)
        return result == -ENOSPC ? 0 : result;
    result = extent_map_lookup(inode, file_block, &extent);
    return result != 0 ? result : take_over_path(inode, extent.file_block, may_wait, is_private);
}

static int own_leaf(struct inode *inode, uint64_t file_block, bool may_wait,
                    enum allocator_purpose purpose)
{
    struct extent extent;
    bool is_private;
    int result = map_debts_take_over(inode, file_block, may_wait, &is_private);
    if (result == 0)
        result = extent_map_lookup(inode, file_block, &extent);
    if (result != 0 || !extent.is_frozen)
        return result;
    return run_owning((struct owning){inode, extent.file_block, tree_own}, purpose);
}

int map_debts_own_leaf(struct inode *inode, uint64_t file_block, bool frees)
{
    int result = own_leaf(inode, file_block, false, ALLOCATOR_FOR_METADATA);
    if (result != -ENOSPC)
        return result;
    return own_leaf(inode, file_block, true, frees ? ALLOCATOR_FOR_FREEING : ALLOCATOR_FOR_WRITTEN);
}
