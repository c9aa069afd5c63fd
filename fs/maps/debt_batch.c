// SPDX-License-Identifier: Apache-2.0
// A count may be raised at any time, but only the oldest debt may end, and only for its node do the
// groups know whether it has other owners. So a batch is paid in advance if that one has:
//
//   gather ─► ask for the oldest ─► raise all runs, by address ─► end each, oldest first
//                     └─ no other owner ──────────────────────────────┘
//
// The last phase alone would do. It asks for each node in each step, since other owners can go at
// any time, though they cannot come back:
//
//   it has others   the runs that are left get an owner more ─► the node gets one less
//   it has none     the runs paid so far get one less ─► the node is freed
#include "fs/maps/debt_batch.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "base/sort.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

enum { BATCH_DEBTS = 128, GATHERED_AT_ONCE = 2, ENDED_AT_ONCE = 16 };

struct batch_debt {
    uint64_t sequence, node;
    uint64_t version; // of the node, because both of the others can be used again
};

struct batch_run {
    struct format_map_run run;
    uint64_t offset; // among the blocks of its node
    size_t debt;
};

void debt_batch_end(struct debt_batch *batch)
{
    free(batch->debts);
    free(batch->runs);
    *batch = (struct debt_batch){.phase = DEBTS_GATHERING};
}

// --- a debt's node -------------------------------------------------------------------------------

static const char *decode_runs(struct volume *volume, const struct cache_block *block,
                               const struct format_debt *debt, struct format_map_runs *runs)
{
    const struct tree_block_disk *disk = (const struct tree_block_disk *)block->bytes;
    struct format_node node;
    const char *reason = NULL;
    if (format_node_open(&node, disk->area, sizeof(disk->area), &reason) != 0)
        return reason;
    if (format_map_runs(&node, &volume->geometry, runs, &reason) != 0) {
        volume_look(volume); // one may be in a new group
        if (format_map_runs(&node, &volume->geometry, runs, &reason) != 0)
            return reason;
    }
    return debt->paid_blocks > runs->block_count ? "a debt is overpaid" : NULL;
}

// `runs` may be NULL.
static int read_node(struct inode *inode, const struct format_debt *debt, uint64_t *version,
                     struct format_map_runs *runs)
{
    struct cache *cache = inode->volume->cache;
    struct cache_identity identity = {debt->node, inode->number, BLOCK_TYPE_TREE_NODE,
                                      inode->map.lock, .is_shared = true};
    struct cache_block *block;
    int result = cache_read(cache, &identity, &block);
    if (result != 0)
        return result;
    *version = format_block_version(block->bytes);
    const char *reason = runs != NULL ? decode_runs(inode->volume, block, debt, runs) : NULL;
    cache_put(block);
    if (reason == NULL)
        return 0;
    return cache_report_damage(cache, -ERROR_CORRUPT_TREE, "block %llu of owner %llu: %s",
                               (unsigned long long)debt->node, (unsigned long long)inode->number,
                               reason);
}

// --- the batch -----------------------------------------------------------------------------------

static int add_debt(struct debt_batch *batch, struct inode *inode)
{
    size_t index = batch->debt_count;
    struct format_map_runs runs = {.count = 0};
    struct format_debt debt;
    uint64_t version = 0, offset = 0;
    int result =
        map_tree_find_debt(inode, index > 0 ? batch->debts[index - 1].sequence + 1 : 0, &debt);
    if (result == 0)
        result = read_node(inode, &debt, &version, &runs);
    if (result != 0)
        return result;
    batch->debts = memory_resize(batch->debts, ++batch->debt_count, sizeof(*batch->debts));
    batch->runs =
        memory_resize(batch->runs, batch->run_count + runs.count + 1, sizeof(*batch->runs));
    batch->debts[index] = (struct batch_debt){debt.sequence, debt.node, version};
    // A node gets its first version with its commit.
    for (unsigned i = 0; i < runs.count && version != 0; offset += runs.all[i++].block_count) {
        if (offset + runs.all[i].block_count > debt.paid_blocks)
            batch->runs[batch->run_count++] = (struct batch_run){runs.all[i], offset, index};
    }
    return 0;
}

static int by_address(const void *a, const void *b)
{
    const struct batch_run *x = a, *y = b;
    if (x->run.start_block != y->run.start_block)
        return x->run.start_block < y->run.start_block ? -1 : 1;
    if (x->debt != y->debt)
        return x->debt < y->debt ? -1 : 1;
    return x->offset < y->offset ? -1 : x->offset > y->offset;
}

static int gather(struct debt_batch *batch, struct inode *inode)
{
    size_t sorted_count = batch->run_count;
    int result = 0;
    for (unsigned i = 0; i < GATHERED_AT_ONCE && result == 0; i++)
        result = add_debt(batch, inode);
    sort_appended(batch->runs, sorted_count, batch->run_count, sizeof(*batch->runs), by_address);
    if (batch->debt_count == 0 || (result != 0 && result != -ENOENT))
        return result;
    if (result == -ENOENT || batch->debt_count >= BATCH_DEBTS)
        batch->phase = DEBTS_ASKING;
    return 0;
}

// A full volume has no nodes for counts that may not be needed.
static int ask(struct debt_batch *batch, struct inode *inode)
{
    struct volume *volume = inode->volume;
    uint64_t shared;
    int result =
        allocator_count_shared_within(volume, inode->patience, batch->debts[0].node, 1, &shared);
    if (result == -EINPROGRESS)
        return result;
    bool raises = shared > 0 && batch->run_count > 0 && !allocator_is_exhausted(volume);
    batch->phase = raises ? DEBTS_RAISING : DEBTS_ENDING;
    return result;
}

void debt_batch_look_ahead(const struct debt_batch *batch, const struct geometry *g,
                           struct counted_blocks *blocks)
{
    size_t at = batch->next;
    blocks->count = 0;
    if (batch->phase == DEBTS_ASKING)
        blocks->all[blocks->count++] = batch->debts[0].node;
    while (batch->phase == DEBTS_ENDING && at < batch->debt_count && blocks->count < ENDED_AT_ONCE)
        blocks->all[blocks->count++] = batch->debts[at++].node;
    while (batch->phase == DEBTS_RAISING && at < batch->run_count &&
           blocks->count < COUNTED_BLOCKS_MAX &&
           geometry_is_same_ag(g, batch->runs[batch->next].run.start_block,
                               batch->runs[at].run.start_block))
        blocks->all[blocks->count++] = batch->runs[at++].run.start_block;
}

// --- one transaction -----------------------------------------------------------------------------

struct payment {
    const struct debt_batch *batch;
    struct inode *inode;
    unsigned change_count; // of counts, at most
    size_t done;           // runs or debts
};

// Of the debt's run that begins at `offset` of its blocks.
static int raise_rest(struct transaction *t, struct format_debt *debt, struct format_map_run run,
                      uint64_t offset)
{
    uint64_t skipped = debt->paid_blocks - offset, done = 0;
    int result = allocator_share(&t->space, t->handle, run.start_block + skipped,
                                 run.block_count - skipped, &done);
    debt->paid_blocks += done;
    return result;
}

// -ENOENT if another payer has been at the debt since it was gathered.
static int raise_run(struct transaction *t, struct payment *payment, const struct batch_run *run)
{
    const struct batch_debt *known = &payment->batch->debts[run->debt];
    struct format_debt debt;
    uint64_t version = 0;
    int result = map_tree_find_debt(payment->inode, known->sequence, &debt);
    if (result == 0)
        result = read_node(payment->inode, &debt, &version, NULL);
    if (result != 0)
        return result;
    if (debt.node != known->node || version != known->version ||
        debt.paid_blocks - run->offset >= run->run.block_count)
        return -ENOENT;
    result = raise_rest(t, &debt, run->run, run->offset);
    payment->done += debt.paid_blocks == run->offset + run->run.block_count;
    return result != 0 ? result : map_tree_update_debt(payment->inode, t->handle, &debt);
}

static int change_in_advance(struct transaction *t, void *context)
{
    struct payment *payment = context;
    const struct batch_run *runs = payment->batch->runs + payment->batch->next;
    transaction_change_inode(t, payment->inode);
    payment->done = 0;
    for (unsigned i = 0; i < payment->change_count; i++) {
        int result = raise_run(t, payment, &runs[payment->done]);
        if (result == -ENOENT)
            payment->done++;
        else if (result != 0)
            return result;
    }
    return 0;
}

static int change_one_run(struct transaction *t, struct format_debt *debt,
                          const struct format_map_runs *runs, bool raises)
{
    const struct format_map_run *run = runs->all;
    uint64_t offset = 0, done = 0;
    for (; offset + run->block_count <= debt->paid_blocks - !raises; run++)
        offset += run->block_count;
    if (raises)
        return raise_rest(t, debt, *run, offset);
    int result = allocator_give_up(&t->space, t->handle, run->start_block,
                                   debt->paid_blocks - offset, &done);
    debt->paid_blocks -= done;
    return result;
}

static int end_debt(struct transaction *t, struct payment *payment, const struct format_debt *debt,
                    bool has_other)
{
    uint64_t done;
    if (!has_other)
        cache_forget_shared(t->volume->cache, debt->node, payment->inode->number);
    int result = has_other ? allocator_give_up(&t->space, t->handle, debt->node, 1, &done)
                           : allocator_free_node(&t->space, t->handle, debt->node);
    payment->done++;
    return result != 0 ? result : map_tree_remove_debt(payment->inode, t->handle, debt);
}

static int pay_oldest(struct transaction *t, struct payment *payment, unsigned *changes_left)
{
    struct format_map_runs runs = {.count = 0};
    struct format_debt debt;
    uint64_t version;
    bool has_other = false;
    int result = map_tree_oldest_debt(payment->inode, &debt);
    if (result == 0)
        result = read_node(payment->inode, &debt, &version, &runs);
    if (result == 0)
        result = allocator_has_other_owner(&t->space, debt.node, &has_other);
    while (result == 0 && *changes_left > 0) {
        --*changes_left;
        if (has_other ? debt.paid_blocks == runs.block_count
                      : debt.paid_blocks == 0 || SABOTAGE(map_debt_paid_twice))
            return end_debt(t, payment, &debt, has_other);
        result = change_one_run(t, &debt, &runs, has_other);
    }
    return result != 0 ? result : map_tree_update_debt(payment->inode, t->handle, &debt);
}

static int change_oldest(struct transaction *t, void *context)
{
    struct payment *payment = context;
    size_t count = payment->batch->debt_count - payment->batch->next;
    unsigned changes_left = payment->change_count;
    int result = 0;
    transaction_change_inode(t, payment->inode);
    for (payment->done = 0; result == 0 && changes_left > 0 && payment->done < count;)
        result = pay_oldest(t, payment, &changes_left);
    if (result == -ENOENT)
        payment->done = count;
    return result == -ENOENT ? 0 : result;
}

static int pay(struct payment *payment, const struct counted_blocks *blocks)
{
    struct inode *inode = payment->inode;
    bool is_in_advance = payment->batch->phase == DEBTS_RAISING;
    unsigned count = payment->change_count;
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    for (unsigned i = 0; i < MIN(count, blocks->count); i++) {
        if (!allocator_want_free(&t.space, blocks->all[i]))
            return -ERROR_JOURNAL_FULL;
    }
    t.is_owed = true;
    allocator_set_impatient(&t.space, inode->patience);
    if (is_in_advance)
        allocator_set_optional(&t.space);
    else
        allocator_allow_margin(&t.space);
    allocator_want_sharing(&t.space, count);
    transaction_add_space_changes(&t, 2 * count);
    transaction_add_credits(&t, count);
    transaction_add_cost(&t, tree_run_cost(&inode->tree, count, count * sizeof(struct debt_disk)));
    return transaction_run(&t, is_in_advance ? change_in_advance : change_oldest, payment);
}

static int pay_what_fits(struct debt_batch *batch, struct inode *inode)
{
    struct counted_blocks blocks;
    debt_batch_look_ahead(batch, &inode->volume->geometry, &blocks);
    struct payment payment = {batch, inode,
                              batch->phase == DEBTS_RAISING ? blocks.count : ENDED_AT_ONCE, 0};
    int result;
    while (((result = pay(&payment, &blocks)) == -ERROR_JOURNAL_FULL || result == -ENOSPC ||
            result == -EINPROGRESS) &&
           payment.change_count > 1)
        payment.change_count /= 2;
    batch->next += result == 0 ? payment.done : 0;
    return result;
}

int debt_batch_step(struct debt_batch *batch, struct inode *inode)
{
    if (batch->phase == DEBTS_GATHERING)
        return gather(batch, inode);
    if (batch->phase == DEBTS_ASKING)
        return ask(batch, inode);
    if (batch->phase == DEBTS_ENDING)
        return batch->next < batch->debt_count ? pay_what_fits(batch, inode) : -ENOENT;
    int result = pay_what_fits(batch, inode);
    if (result != -ENOSPC && batch->next < batch->run_count)
        return result;
    batch->phase = DEBTS_ENDING;
    batch->next = 0;
    return 0;
}
