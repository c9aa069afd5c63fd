// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/map_clone.h"

#include <errno.h>
#include <sys/param.h>

#include "base/sabotage.h"
#include "fs/files/file_blocks.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/files/spare_blocks.h"
#include "fs/lanes/receipt_table.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/map_reserve.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/tree/tree_extract.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"
#include "journal/journal.h"

enum {
    // A smaller map is copied in less time than a checkpoint takes. The size counts too, because
    // one
    // extent can span a reference count for each 64 KiB.
    SMALL_TREE_BLOCKS_MAX = 5,
    LARGE_FILE_BLOCKS_MIN = 1 << 18,
    COUNTED_AT_ONCE = 1000, // extents
    RESERVED_AT_ONCE = 16,  // runs
    RESERVE_SHARE = 4,      // of the free space, at most
};

// --- preparing -----------------------------------------------------------------------------------

bool map_clone_is_large(const struct inode *inode)
{
    uint64_t blocks_min = inode->volume->options.shares_small_maps ? 1 : LARGE_FILE_BLOCKS_MIN;
    return inode_block_count(inode) >= blocks_min ||
           tree_block_count_max(&inode->tree) > SMALL_TREE_BLOCKS_MAX;
}

// A node that is away may return with a full table of write-intent records, each of which can need
// copies of shared nodes (rule 94). `*end` is the place behind the reserve.
static int find_missing_reserve(const struct open_inode *open, struct inode *inode,
                                uint64_t *missing, uint64_t *end)
{
    uint64_t needed, count = 0;
    *missing = 0;
    if (!intent_flag_is_foreign(open, inode) || SABOTAGE(long_map_unreserved))
        return 0;
    int result = map_reserve_count_need(inode, RECEIPTS_MAX,
                                        SPARE_BLOCKS_ITEMS_OF_A_RECORD * RECEIPTS_MAX, &needed);
    if (result == 0)
        result = map_reserve_find(inode, &count, end);
    *missing = needed - MIN(needed, count);
    return result;
}

// An error is left for grow_reserve to meet.
static bool lacks_reserve(const struct open_inode *open, struct inode *inode)
{
    uint64_t missing, end;
    return find_missing_reserve(open, inode, &missing, &end) != 0 || missing > 0;
}

// Only the file's next writer frees these blocks, so a volume that is nearly full keeps them.
static int grow_reserve(const struct open_inode *open, struct inode *inode)
{
    uint64_t missing, end = 0, allocated;
    int result = find_missing_reserve(open, inode, &missing, &end);
    if (result == 0)
        result = allocator_check_room(inode->volume, RESERVE_SHARE * missing);
    for (unsigned i = 0; result == 0 && missing > 0 && i < RESERVED_AT_ONCE; i++) {
        allocated = 0;
        result = file_blocks_allocate(inode, end, missing, &allocated);
        missing -= allocated;
        end += allocated;
    }
    return result;
}

bool map_clone_needs_preparing(const struct open_inode *open, struct inode *inode)
{
    if (!inode_has_map_tree(inode))
        return inode_is_regular(inode) && map_clone_is_large(inode);
    return map_tree_counted_end(inode) < EXTENT_FILE_BLOCKS ||
           (tree_level(&inode->map) > 0 && lacks_reserve(open, inode));
}

static int change_to_map_tree(struct transaction *t, void *inode)
{
    transaction_change_inode(t, inode);
    return map_tree_create(inode, t->handle);
}

// The reserve of pending copies was made for the tree as it is.
static int create(struct open_inode *open, struct inode *inode)
{
    struct transaction t;
    int result = open_inode_flush(open, inode);
    if (result != 0)
        return result;
    transaction_init(&t, inode->volume, inode->number);
    transaction_add_cost(&t, tree_extract_cost(&inode->tree));
    return transaction_run(&t, change_to_map_tree, inode);
}

struct counting {
    struct inode *inode;
    uint64_t first, end, unwritten_blocks;
    unsigned extent_count;
};

static bool count_extent(void *context, const struct extent *extent)
{
    struct counting *counting = context;
    if (extent->state == EXTENT_UNWRITTEN_RUN)
        counting->unwritten_blocks += extent_end(extent) - MAX(extent->file_block, counting->first);
    if (++counting->extent_count < COUNTED_AT_ONCE)
        return true;
    counting->end = extent_end(extent);
    return false;
}

static int change_count(struct transaction *t, void *context)
{
    const struct counting *counting = context;
    transaction_change_inode(t, counting->inode);
    map_tree_count_up_to(counting->inode, counting->end, counting->unwritten_blocks);
    return 0;
}

static int count_some(struct inode *inode)
{
    struct counting counting = {
        .inode = inode, .first = map_tree_counted_end(inode), .end = EXTENT_FILE_BLOCKS};
    struct transaction t;
    int result = extent_map_iterate(inode, counting.first, count_extent, &counting);
    if (result != 0)
        return result;
    transaction_init(&t, inode->volume, inode->number);
    transaction_add_credits(&t, 1);
    inode->is_tidying = true;
    result = transaction_run(&t, change_count, &counting);
    inode->is_tidying = false;
    return result;
}

int map_clone_prepare_some(struct open_inode *open, struct inode *inode)
{
    if (!inode_has_map_tree(inode))
        return create(open, inode);
    return map_tree_counted_end(inode) < EXTENT_FILE_BLOCKS ? count_some(inode)
                                                            : grow_reserve(open, inode);
}

// --- sharing -------------------------------------------------------------------------------------

// A truncation leaves the shared leaves in which the file has only holes.
bool map_clone_is_possible(const struct open_inode *from_open, struct inode *from,
                           const struct inode *to)
{
    return map_tree_counted_end(from) == EXTENT_FILE_BLOCKS && tree_level(&from->map) > 0 &&
           tree_is_empty(&to->map) && !lacks_reserve(from_open, from);
}

struct sharing {
    struct inode *from, *to;
    uint64_t node; // the root's child
};

static bool take_first(void *address, const struct map_node *node)
{
    *(uint64_t *)address = node->address;
    return false;
}

int map_clone_find_node(struct inode *from, uint64_t *node)
{
    *node = 0;
    int result = map_tree_visit(from, 0, take_first, node);
    if (*node != 0)
        volume_has_data_range(from->volume, *node, 1); // learns of a new group
    return result;
}

static int change_roots(struct transaction *t, void *context)
{
    const struct sharing *sharing = context;
    uint64_t done;
    transaction_change_inode(t, sharing->from);
    transaction_change_inode(t, sharing->to);
    inode_set_size(sharing->to, inode_size(sharing->from));
    if (!SABOTAGE(clone_skip_data_flush))
        journal_transaction_needs_data_flush(t->handle);
    int result = allocator_share(&t->space, t->handle, sharing->node, 1, &done);
    return result != 0 ? result : map_tree_share(sharing->from, sharing->to, t->handle);
}

int map_clone(struct inode *from, struct inode *to, bool is_allowed)
{
    struct sharing sharing = {.from = from, .to = to};
    struct transaction t;
    int result = map_clone_find_node(from, &sharing.node);
    if (result != 0)
        return result;
    transaction_init(&t, to->volume, to->number);
    transaction_add_credits(&t, 2);
    transaction_add_space_changes(&t, 1);
    allocator_want_free(&t.space, sharing.node);
    allocator_want_sharing(&t.space, 1);
    t.is_owed = is_allowed;
    return transaction_run(&t, change_roots, &sharing);
}
