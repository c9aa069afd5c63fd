// SPDX-License-Identifier: Apache-2.0
#include "fs/maps/map_debts.h"

#include <errno.h>

#include "base/sabotage.h"
#include "fs/maps/debt_batch.h"
#include "fs/maps/work_slice.h"
#include "fs/structures/map_reserve.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"

int map_debts_pay_all(struct inode *inode)
{
    struct debt_batch batch = {.phase = DEBTS_GATHERING};
    bool had_debts = true;
    int result = -ENOENT;
    while (result == -ENOENT && had_debts) {
        while ((result = debt_batch_step(&batch, inode)) == 0 &&
               (result = work_slice_pause(inode, batch.next > 0)) == 0)
            continue;
        had_debts = batch.debt_count > 0;
        debt_batch_end(&batch);
    }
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
    transaction_init_for_guest(&t, owning.inode, owning.inode->number);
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
        result = may_wait
                     ? allocator_count_sole_waiting(inode->volume, NULL, node.address, 1, &sole)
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

int map_debts_own_promised_leaf(struct inode *inode, uint64_t file_block)
{
    struct extent extent;
    int result = extent_map_lookup(inode, file_block, &extent);
    if (result != 0 || !extent.is_frozen)
        return result;
    struct owning owning = {inode, extent.file_block, tree_own};
    struct transaction t;
    transaction_init_for_guest(&t, inode, inode->number);
    transaction_add_cost(&t, extent_map_change_cost(inode, 1));
    return map_reserve_run(&t, inode, change_owner, &owning);
}

int map_debts_own_leaf(struct inode *inode, uint64_t file_block, bool frees)
{
    int result = own_leaf(inode, file_block, false, ALLOCATOR_FOR_METADATA);
    if (result != -ENOSPC)
        return result;
    return own_leaf(inode, file_block, true, frees ? ALLOCATOR_FOR_FREEING : ALLOCATOR_FOR_WRITTEN);
}
