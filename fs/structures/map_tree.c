// SPDX-License-Identifier: Apache-2.0
#include "fs/structures/map_tree.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/error.h"
#include "fs/allocator/allocator.h"
#include "fs/structures/extent_map.h"
#include "fs/tree/tree_extract.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

static struct inode_disk *changing(struct inode *inode)
{
    CHECK(inode->block->journal.handle != NULL);
    return (struct inode_disk *)inode->block->bytes;
}

static void add_flag(struct inode *inode, uint32_t flag)
{
    changing(inode)->flags = le32_make(inode_flags(inode) | flag);
}

static int corrupt(const struct inode *inode, const char *reason)
{
    return cache_report_damage(inode->volume->cache, -ERROR_CORRUPT_INODE, "inode %llu: %s",
                               (unsigned long long)inode->number, reason);
}

// --- debts ---------------------------------------------------------------------------------------

static struct tree_key debt_key(uint64_t sequence)
{
    return TREE_KEY(ITEM_DEBT, sequence, 0);
}

static struct debt_disk debt_encode(const struct format_debt *debt)
{
    return (struct debt_disk){le64_make(debt->node), le64_make(debt->paid_blocks),
                              le64_make(debt->past_block)};
}

static int seek_debt(struct inode *inode, uint64_t sequence, enum tree_seek seek,
                     struct format_debt *debt)
{
    if (!inode_has_map_tree(inode))
        return -ENOENT;
    TREE_CURSOR(cursor, &inode->tree);
    int result = tree_cursor_seek(&cursor, debt_key(sequence), seek);
    if (result != 0 || cursor.key.kind != ITEM_DEBT)
        return result != 0 ? result : -ENOENT;
    struct format_item item = {
        {ITEM_DEBT, cursor.key.minor, cursor.key.major}, cursor.value, (uint16_t)cursor.length};
    const char *reason;
    if (format_debt_decode(&item, &inode->volume->geometry, debt, &reason) == 0)
        return 0;
    volume_look(inode->volume); // the node may be in a new group
    result = format_debt_decode(&item, &inode->volume->geometry, debt, &reason);
    return result == 0 ? 0 : corrupt(inode, reason);
}

int map_tree_oldest_debt(struct inode *inode, struct format_debt *debt)
{
    return seek_debt(inode, 0, TREE_CEILING, debt);
}

int map_tree_find_debt(struct inode *inode, uint64_t sequence, struct format_debt *debt)
{
    return seek_debt(inode, sequence, TREE_CEILING, debt);
}

int map_tree_update_debt(struct inode *inode, struct journal_handle *handle,
                         const struct format_debt *debt)
{
    struct debt_disk disk = debt_encode(debt);
    return tree_replace(&inode->tree, handle, debt_key(debt->sequence), &disk, sizeof(disk));
}

int map_tree_remove_debt(struct inode *inode, struct journal_handle *handle,
                         const struct format_debt *debt)
{
    return tree_delete(&inode->tree, handle, debt_key(debt->sequence));
}

// The sequence number and the past block that a debt would get now.
static int plan_debt(struct inode *inode, struct format_debt *debt)
{
    struct format_debt newest = {.past_block = FORMAT_FILE_PAST_BLOCK};
    int result = seek_debt(inode, UINT64_MAX, TREE_FLOOR, &newest);
    if (result != 0 && result != -ENOENT)
        return result;
    debt->sequence = newest.sequence + 1;
    return extent_map_end(inode, newest.past_block, FORMAT_FILE_BLOCKS_END, &debt->past_block);
}

int map_tree_next_past_block(struct inode *inode, uint64_t *past_block)
{
    struct format_debt next = {.past_block = 0};
    int result = plan_debt(inode, &next);
    *past_block = next.past_block;
    return result;
}

// --- what the tree asks --------------------------------------------------------------------------

static struct inode *inode_of(const void *member, size_t offset)
{
    return (struct inode *)((uintptr_t)member - offset);
}

// A malformed item is left as it is, for the reader to report.
static bool has_state(const void *value, unsigned length, uint32_t state, struct extent_disk *disk)
{
    if (length != sizeof(*disk))
        return false;
    memcpy(disk, value, sizeof(*disk));
    return le32_get(disk->flags) == state;
}

static bool hides(const struct tree *tree, uint64_t marks, struct tree_key key, const void *value,
                  unsigned length)
{
    const struct inode *inode = inode_of(tree, offsetof(struct inode, map));
    struct extent_disk disk;
    return has_state(value, length, EXTENT_UNWRITTEN, &disk) &&
           format_map_hides_unwritten(marks, key.major, map_tree_released_end(inode));
}

static void inherit(void *value, unsigned length)
{
    struct extent_disk disk;
    if (!has_state(value, length, 0, &disk))
        return;
    disk.flags = le32_make(EXTENT_SHARED);
    memcpy(value, &disk, sizeof(disk));
}

static int copied(struct tree *tree, struct journal_handle *handle, uint64_t address)
{
    struct inode *inode = inode_of(tree, offsetof(struct inode, map));
    struct format_debt debt = {.node = address};
    int result = plan_debt(inode, &debt);
    if (result != 0)
        return result;
    struct debt_disk disk = debt_encode(&debt);
    inode_add_blocks(inode, -1);
    inode->volume->upcalls->past_blocks_note(inode->volume, inode->number);
    return tree_insert(&inode->tree, handle, debt_key(debt.sequence), &disk, sizeof(disk));
}

static int node_allocate(struct tree_nodes *nodes, struct journal_handle *handle, uint64_t *block)
{
    struct inode *inode = inode_of(nodes, offsetof(struct inode, map_nodes));
    if (map_tree_is_dying(inode)) // it only loses the ends of extents
        return corrupt(inode, "extents overlap");
    return inode->nodes.allocate(&inode->nodes, handle, block);
}

static int node_release(struct tree_nodes *nodes, struct journal_handle *handle, uint64_t block)
{
    struct inode *inode = inode_of(nodes, offsetof(struct inode, map_nodes));
    return map_tree_is_dying(inode) ? allocator_free_node(inode->space, handle, block)
                                    : inode->nodes.release(&inode->nodes, handle, block);
}

void map_tree_init(struct inode *inode)
{
    static const struct tree_sharing sharing = {hides, inherit, copied};
    inode->map_nodes = (struct tree_nodes){node_allocate, node_release};
    inode->map = inode->tree;
    inode->map.area_offset = offsetof(struct inode_disk, map_root);
    inode->map.area_bytes = sizeof(inode_disk(inode)->map_root);
    inode->map.nodes = &inode->map_nodes;
    inode->map.sharing = &sharing;
}

// --- nodes ---------------------------------------------------------------------------------------

struct visitor {
    bool (*visit)(void *context, const struct map_node *node);
    void *context;
};

// The first file block whose key is not below `key`.
static uint64_t block_of(struct tree_key key)
{
    if (key.kind != ITEM_EXTENT)
        return key.kind < ITEM_EXTENT ? 0 : EXTENT_FILE_BLOCKS;
    return key.major < EXTENT_FILE_BLOCKS ? key.major + (key.minor != 0) : EXTENT_FILE_BLOCKS;
}

static bool visit_child(void *context, const struct tree_child *child)
{
    const struct visitor *visitor = context;
    struct map_node node = {child->address, child->marks, child->level, block_of(child->first),
                            block_of(child->end)};
    return visitor->visit(visitor->context, &node);
}

int map_tree_visit(struct inode *inode, uint64_t file_block,
                   bool (*visit)(void *context, const struct map_node *node), void *context)
{
    struct visitor visitor = {visit, context};
    if (!inode_has_map_tree(inode))
        return 0;
    return tree_visit_path(&inode->map, map_tree_key(file_block), visit_child, &visitor);
}

struct search {
    uint64_t marks;
    struct map_node *found;
};

static bool lacks_marks(void *context, const struct map_node *node)
{
    const struct search *search = context;
    *search->found = *node;
    return (node->marks & search->marks) == 0;
}

int map_tree_find(struct inode *inode, uint64_t file_block, uint64_t marks, struct map_node *node)
{
    struct search search = {marks, node};
    *node = (struct map_node){.end_block = EXTENT_FILE_BLOCKS};
    int result = map_tree_visit(inode, file_block, lacks_marks, &search);
    if (result == 0 && node->marks != 0 && !volume_has_data_range(inode->volume, node->address, 1))
        return corrupt(inode, "a tree node is outside the allocation groups");
    return result;
}

// --- life ----------------------------------------------------------------------------------------

static void begin_empty(struct inode *inode, uint64_t counted_end)
{
    struct inode_disk *disk = changing(inode);
    add_flag(inode, INODE_FLAG_MAP_TREE);
    format_node_init(disk->map_root, sizeof(disk->map_root), 0);
    disk->counted_end = le64_make(counted_end);
}

int map_tree_create(struct inode *inode, struct journal_handle *handle)
{
    CHECK(!inode_has_map_tree(inode));
    begin_empty(inode, 0);
    return tree_extract(&inode->tree, &inode->map, handle, map_tree_key(0),
                        map_tree_key(EXTENT_FILE_BLOCKS));
}

uint64_t map_tree_counted_end(const struct inode *inode)
{
    return le64_get(inode_disk(inode)->counted_end);
}

static uint64_t unwritten_blocks_of(const struct inode *inode)
{
    return le64_get(inode_disk(inode)->unwritten_blocks);
}

void map_tree_count_up_to(struct inode *inode, uint64_t end, uint64_t unwritten_blocks)
{
    changing(inode)->counted_end = le64_make(end);
    changing(inode)->unwritten_blocks = le64_make(unwritten_blocks_of(inode) + unwritten_blocks);
}

void map_tree_note_unwritten(struct inode *inode, uint64_t file_block, uint64_t count, int sign)
{
    uint64_t end = map_tree_counted_end(inode), before = unwritten_blocks_of(inode);
    if (file_block >= end)
        return;
    count = MIN(count, end - file_block);
    changing(inode)->unwritten_blocks =
        le64_make(sign > 0 ? before + count : before - MIN(before, count));
}

// The nodes and extents of the map tree: all of the block count but the nodes of the other tree.
static int count_map_blocks(struct inode *inode, uint64_t *count)
{
    uint64_t others, all = MIN(inode_block_count(inode), (uint64_t)INT64_MAX);
    int result = tree_count_nodes(&inode->tree, &others);
    *count = all - MIN(others, all);
    return result;
}

int map_tree_share(struct inode *from, struct inode *to, struct journal_handle *handle)
{
    CHECK(map_tree_counted_end(from) == EXTENT_FILE_BLOCKS && tree_is_empty(&to->map));
    uint64_t count;
    int result = count_map_blocks(from, &count);
    if (result != 0)
        return result;
    begin_empty(to, EXTENT_FILE_BLOCKS);
    tree_share_root(&from->map, &to->map, handle);
    inode_add_blocks(to, (int64_t)(count - MIN(count, unwritten_blocks_of(from))));
    return 0;
}

bool map_tree_is_dying(const struct inode *inode)
{
    return (inode_flags(inode) & INODE_FLAG_MAP_DYING) != 0;
}

int map_tree_begin_dying(struct inode *inode)
{
    CHECK(inode_link_count(inode) == 0);
    uint64_t count;
    int result = count_map_blocks(inode, &count);
    if (result != 0)
        return result;
    inode_add_blocks(inode, -(int64_t)count);
    add_flag(inode, INODE_FLAG_MAP_DYING);
    if (unwritten_blocks_of(inode) == 0) // all are counted before a leaf is shared
        map_tree_set_released_end(inode, EXTENT_FILE_BLOCKS);
    return 0;
}

uint64_t map_tree_released_end(const struct inode *inode)
{
    return le64_get(inode_disk(inode)->released_end);
}

void map_tree_set_released_end(struct inode *inode, uint64_t end)
{
    changing(inode)->released_end = le64_make(end);
}
