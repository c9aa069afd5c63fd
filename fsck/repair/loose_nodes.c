// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/loose_nodes.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/check/passes/inode_items.h"
#include "fsck/repair/owner_balance.h"

struct address {
    uint64_t block;
    size_t index;
};

struct search {
    struct check *check;
    struct loose_nodes *nodes;
    size_t capacity;
    struct block_numbers children; // of all inner nodes
    struct block_set seen;
    struct address *addresses; // of all nodes, ascending
    size_t extent_count, extent_capacity;
    struct owner_balance balance;
    bool has_lost_debts; // so any count may be too low
};

// --- reading -------------------------------------------------------------------------------------

static void add_node(struct search *search, const struct loose_node *node)
{
    struct loose_nodes *nodes = search->nodes;
    if (nodes->count == search->capacity) {
        search->capacity = search->capacity * 2 + 64;
        nodes->all = memory_resize(nodes->all, search->capacity, sizeof(*nodes->all));
    }
    nodes->all[nodes->count++] = *node;
}

static bool is_written(const struct format_extent *extent)
{
    return (extent->flags & EXTENT_UNWRITTEN) == 0 && extent->file_block < FORMAT_FILE_SPARE_BLOCK;
}

static void take_item(struct search *search, struct loose_node *leaf,
                      const struct format_item *item)
{
    struct format_extent extent;
    uint32_t cut_count;
    leaf->has_other_items |= !map_item_is_file_extent(item);
    if (item->key.kind != ITEM_EXTENT ||
        inode_items_decode_extent(search->check, item, &extent, &cut_count, NULL) < 0)
        return;
    if (is_written(&extent)) {
        leaf->data_first = leaf->written_blocks == 0 ? extent.file_block : leaf->data_first;
        leaf->written_blocks += extent.block_count + cut_count;
        leaf->data_end = extent.file_block + extent.block_count;
    } else if (map_item_is_file_extent(item)) {
        leaf->unwritten_blocks += extent.block_count + cut_count;
    }
    if (extent.block_count == 0)
        return;
    if (search->extent_count == search->extent_capacity) {
        search->extent_capacity = search->extent_capacity * 2 + 64;
        search->nodes->extents = memory_resize(search->nodes->extents, search->extent_capacity,
                                               sizeof(*search->nodes->extents));
    }
    search->nodes->extents[search->extent_count++] = extent;
    leaf->extent_count++;
}

static void take_items(struct search *search, struct loose_node *loose,
                       const struct format_node *node)
{
    loose->first_child = search->children.count;
    loose->first_extent = search->extent_count;
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        if (node->level == 0) {
            take_item(search, loose, &item);
        } else {
            block_numbers_add(&search->children, format_node_child(node, i) & ~MAP_CHILD_MARKS);
            loose->child_count++;
        }
    }
}

// Groups, slots and inodes may have the same number, so the kind of the keys tells the trees apart.
// An inner node with more children than a block has room for is forged.
static bool is_of_an_inode(const struct format_node *node)
{
    uint8_t kind = format_node_item(node, node->item_count - 1u).key.kind;
    return (kind <= ITEM_DIRENT || kind == ITEM_DEBT) &&
           (node->level == 0 || node->item_count < FORMAT_MAP_RUNS_MAX);
}

// Also those below it. A child that cannot be read is left out.
static void read_node(struct search *search, uint64_t block, int level)
{
    struct check *check = search->check;
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    struct format_node node;
    if (!geometry_is_data_range(&check->geometry, block, 1) ||
        block_set_has(&search->seen, block) || block_set_has(&search->nodes->destroyed, block) ||
        block_reader_read_verified(check->reader, BLOCK_TYPE_TREE_NODE, block,
                                   BLOCK_READER_ANY_OWNER, disk) < 0 ||
        format_node_open(&node, disk->area, sizeof(disk->area), NULL) < 0 || node.item_count == 0 ||
        (level != MAP_LEVEL_ANY && node.level != level) || !is_of_an_inode(&node))
        return;
    block_set_add(&search->seen, block);
    struct subtree keys = map_node_subtree(block, &node);
    struct loose_node loose = {
        .block = block,
        .writer = le64_get(disk->header.owner),
        .version = format_block_version(disk),
        .level = node.level,
        .key = format_node_item(&node, 0).key,
        .key_first = keys.key_first,
        .key_end = keys.key_end,
        .is_reached = block_set_has(&check->shared_nodes, block),
    };
    take_items(search, &loose, &node);
    add_node(search, &loose);
    for (unsigned i = 0; i < loose.child_count; i++)
        read_node(search, search->children.numbers[loose.first_child + i], loose.level - 1);
}

// A pointer may only have lost its marks, and a debt may be wrong about a sound node.
static bool is_readable(struct check *check, const struct lost_node *lost)
{
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    struct map_place place = lost->place;
    struct format_node node;
    place.marks = MAP_CHILD_MARKS;
    return lost->tree != LOST_IN_OWN_TREE &&
           map_node_read(check, lost->inode, &place, disk, &node) == NULL;
}

static void take_lost(struct search *search, const struct lost_node *lost)
{
    const struct map_place *place = &lost->place;
    struct loose_nodes *nodes = search->nodes;
    search->has_lost_debts |= lost->tree == LOST_IN_DEBT;
    for (struct loose_node *node = nodes->all; node < nodes->all + nodes->count; node++) {
        if (node->block != place->block)
            continue;
        node->level = MAX(node->level, place->level);
        node->key = place->low >= node->key_first ? place->key : node->key;
        node->key_first = MAX(node->key_first, place->low);
        node->key_end = MIN(node->key_end, place->end);
        return;
    }
    if (is_readable(search->check, lost))
        return;
    if (geometry_is_data_range(&search->check->geometry, place->block, 1))
        block_set_add(&nodes->destroyed, place->block);
    add_node(search, &(struct loose_node){.block = place->block,
                                          .level = place->level,
                                          .key = place->key,
                                          .key_first = place->low,
                                          .key_end = place->end,
                                          .is_lost = true,
                                          .is_reached = true});
}

static void read_all(struct search *search)
{
    struct check *check = search->check;
    const struct owner_balance *balance = &search->balance;
    for (size_t i = 0; i < check->lost_nodes.count; i++)
        take_lost(search, &check->lost_nodes.all[i]);
    for (size_t i = 0; i < check->unclaimed_nodes.count; i++)
        read_node(search, check->unclaimed_nodes.numbers[i], MAP_LEVEL_ANY);
    for (size_t i = 0; i + 1 < balance->count; i++) {
        const struct owner_step *step = &balance->steps[i];
        bool lacks_parent = step->is_shared_node && step->missing > 0;
        for (uint64_t block = step->block; lacks_parent && block < step[1].block; block++)
            read_node(search, block, MAP_LEVEL_ANY);
    }
}

// --- linking -------------------------------------------------------------------------------------

static int compare_places(const void *a, const void *b)
{
    const struct loose_node *x = a, *y = b;
    if (x->level != y->level)
        return x->level - y->level;
    if (x->key_first != y->key_first)
        return x->key_first < y->key_first ? -1 : 1;
    return x->block < y->block ? -1 : x->block > y->block;
}

static int compare_addresses(const void *a, const void *b)
{
    const struct address *x = a, *y = b;
    return x->block < y->block ? -1 : x->block > y->block;
}

// If a child is destroyed and no other pointer tells of it, its range is not known. Its parent is
// then of no use, and the other children stand for themselves.
static void link_children(struct search *search, struct loose_node *node)
{
    struct loose_nodes *nodes = search->nodes;
    unsigned linked = 0;
    for (unsigned i = 0; i < node->child_count; i++) {
        struct address wanted = {.block = search->children.numbers[node->first_child + i]};
        const struct address *found =
            bsearch(&wanted, search->addresses, nodes->count, sizeof(wanted), compare_addresses);
        const struct loose_node *child = found != NULL ? &nodes->all[found->index] : NULL;
        if (child == NULL || child->level != node->level - 1) {
            node->follows_loss |= (unsigned __int128)1 << linked;
            node->is_rejected |= node->level > 1 && !node->is_reached;
            continue;
        }
        nodes->children[node->first_child + linked++] = found->index;
        node->has_other_items |= child->has_other_items;
        if (!child->is_lost)
            node->key_end = MAX(node->key_end, child->key_end);
    }
    node->child_count = linked;
}

static void link_all(struct search *search)
{
    struct loose_nodes *nodes = search->nodes;
    struct address *addresses = memory_new((nodes->count + 1) * sizeof(*addresses));
    search->addresses = addresses;
    if (nodes->count > 1)
        qsort(nodes->all, nodes->count, sizeof(*nodes->all), compare_places);
    for (size_t i = 0; i < nodes->count; i++)
        addresses[i] = (struct address){nodes->all[i].block, i};
    qsort(addresses, nodes->count, sizeof(*addresses), compare_addresses);
    nodes->children = memory_new((search->children.count + 1) * sizeof(*nodes->children));
    for (size_t i = 0; i < nodes->count; i++) {
        if (nodes->all[i].level > 0)
            link_children(search, &nodes->all[i]);
    }
}

// --- stale nodes ---------------------------------------------------------------------------------

static struct owner_view view_extent(const struct search *search, const struct loose_node *leaf,
                                     unsigned index)
{
    const struct format_extent *extent = &search->nodes->extents[leaf->first_extent + index];
    return owner_balance_view(&search->balance, extent->start_block, extent->block_count);
}

static bool is_unreached(const struct loose_node *node)
{
    return !node->is_reached && !node->is_rejected;
}

// Whether the blocks cannot have `more` owners than the balance has counted.
static bool lacks_room(const struct search *search, struct owner_view view, int64_t more)
{
    return view.is_taken ||
           (view.missing_min < more && !view.is_uncounted && !search->has_lost_debts);
}

// The unwritten extents of a shared leaf may have been given up long ago, so they prove nothing.
static bool is_contradicted(const struct search *search, const struct loose_node *node,
                            int64_t more)
{
    if (owner_balance_view(&search->balance, node->block, 1).is_reached)
        return true;
    for (unsigned i = 0; i < node->extent_count; i++) {
        if (is_written(&search->nodes->extents[node->first_extent + i]) &&
            lacks_room(search, view_extent(search, node, i), more))
            return true;
    }
    for (unsigned i = 0; i < node->child_count; i++) {
        const struct loose_node *child = &search->nodes->all[loose_child(search->nodes, node, i)];
        if (child->is_rejected ||
            lacks_room(search, owner_balance_view(&search->balance, child->block, 1), more))
            return true;
    }
    return false;
}

static void reject_contradicted(struct search *search, int64_t more)
{
    for (size_t i = 0; i < search->nodes->count; i++) {
        struct loose_node *node = &search->nodes->all[i];
        if (is_unreached(node) && is_contradicted(search, node, more))
            node->is_rejected = true;
    }
}

// A file's data, or an unwritten extent, may look like a node. The leaf with the extent is newer
// than what the block held before. An older leaf may have given the block up since.
static void reject_covered_by(struct search *search, const struct loose_node *leaf,
                              const struct format_extent *extent)
{
    size_t first = 0, count = search->nodes->count;
    for (size_t end = count; first < end;) {
        size_t middle = first + (end - first) / 2;
        if (search->addresses[middle].block < extent->start_block)
            first = middle + 1;
        else
            end = middle;
    }
    for (; first < count &&
           search->addresses[first].block - extent->start_block < extent->block_count;
         first++) {
        struct loose_node *node = &search->nodes->all[search->addresses[first].index];
        if (!node->is_reached &&
            (leaf->version > node->version || (is_written(extent) && !leaf->is_rejected)))
            node->is_rejected = true;
    }
}

static void reject_covered(struct search *search)
{
    for (size_t i = 0; i < search->nodes->count; i++) {
        const struct loose_node *leaf = &search->nodes->all[i];
        for (unsigned k = 0; k < leaf->extent_count; k++)
            reject_covered_by(search, leaf, &search->nodes->extents[leaf->first_extent + k]);
    }
}

static void add_claims(const struct search *search, const struct loose_node *node,
                       struct owner_claims *claims)
{
    for (unsigned i = 0; i < node->child_count; i++)
        owner_claims_add(claims, search->nodes->all[loose_child(search->nodes, node, i)].block, 1);
    for (unsigned i = 0; i < node->extent_count; i++) {
        const struct format_extent *extent = &search->nodes->extents[node->first_extent + i];
        if (is_written(extent))
            owner_claims_add(claims, extent->start_block, extent->block_count);
    }
}

// The balance gets the owners that the check has not counted: the nodes that it has not reached,
// and the pointers to lost ones.
static void count_claims(struct search *search)
{
    const struct check *check = search->check;
    struct owner_claims claims = {};
    for (size_t i = 0; i < search->nodes->count; i++) {
        if (is_unreached(&search->nodes->all[i]))
            add_claims(search, &search->nodes->all[i], &claims);
    }
    for (size_t i = 0; i < check->lost_nodes.count; i++) {
        const struct lost_node *lost = &check->lost_nodes.all[i];
        if (lost->is_new_pointer && geometry_is_data_range(&check->geometry, lost->place.block, 1))
            owner_claims_add(&claims, lost->place.block, 1);
    }
    owner_balance_deinit(&search->balance);
    owner_balance_init(&search->balance, check, &claims);
    free(claims.all);
}

// --- what the counts say of the others -----------------------------------------------------------

static void count_ways(struct search *search)
{
    struct loose_nodes *nodes = search->nodes;
    for (size_t i = nodes->count; i-- > 0;) {
        struct loose_node *node = &nodes->all[i];
        if (node->is_rejected)
            continue;
        int64_t missing = owner_balance_view(&search->balance, node->block, 1).missing_min;
        node->way_count += (uint64_t)MAX(missing, 0);
        for (unsigned k = 0; k < node->extent_count; k++)
            node->has_lost_copy |= is_written(&nodes->extents[node->first_extent + k]) &&
                                   view_extent(search, node, k).missing_max > 0;
        for (unsigned k = 0; k < node->child_count; k++)
            nodes->all[loose_child(nodes, node, k)].way_count += node->way_count;
    }
}

void loose_nodes_find(struct loose_nodes *nodes, struct check *check)
{
    struct search search = {.check = check, .nodes = nodes};
    *nodes = (struct loose_nodes){};
    owner_balance_init(&search.balance, check, &(struct owner_claims){});
    read_all(&search);
    link_all(&search);
    reject_contradicted(&search, 1);
    reject_covered(&search);
    count_claims(&search);
    reject_contradicted(&search, 0);
    count_claims(&search);
    count_ways(&search);
    nodes->unexplained_blocks =
        search.has_lost_debts ? UINT64_MAX : owner_balance_unexplained(&search.balance);
    for (size_t i = 0; i < nodes->count; i++) {
        struct loose_node *node = &nodes->all[i];
        if (!node->is_rejected && !node->is_lost && nodes->unexplained_blocks != UINT64_MAX)
            nodes->unexplained_blocks -=
                (uint64_t)MAX(owner_balance_view(&search.balance, node->block, 1).missing_min, 0);
    }
    owner_balance_deinit(&search.balance);
    block_set_deinit(&search.seen);
    free(search.children.numbers);
    free(search.addresses);
}

void loose_nodes_deinit(struct loose_nodes *nodes)
{
    free(nodes->all);
    free(nodes->children);
    free(nodes->extents);
    block_set_deinit(&nodes->destroyed);
}
