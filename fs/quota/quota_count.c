// SPDX-License-Identifier: Apache-2.0
// The volume stands still meanwhile, on all nodes, and it takes one block for each file: so several
// readers share the work. What one finds in a directory the others read.
#include "fs/quota/quota_count.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/hash_limit.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/cache/cache.h"
#include "fs/format/format_decode.h"
#include "fs/volume/volume.h"

enum { PAUSE_INODES = 64, READERS = 16 };

// An inode that is still to be read.
struct found {
    uint64_t number;
    bool is_orphan;
};

// A file of several names, which counts once; or a directory, which has one.
struct met {
    uint64_t number;
    UT_hash_handle by_number;
};

struct walk {
    struct quota_count *count;
    struct found *found; // a stack
    size_t found_count, found_capacity;
    struct met *met;       // by number
    unsigned reader_count; // that have not ended
    unsigned busy_count;   // that may find more
    struct wait_queue changed;
    int result; // the first error ends it
};

// --- adding up -----------------------------------------------------------------------------------

struct quota_counted *quota_count_find(const struct quota_count *count, struct quota_owner owner)
{
    struct quota_counted *counted;
    uint64_t key = quota_key(owner.kind, owner.id);
    HASH_FIND(by_key, count->owners, &key, sizeof(key), counted);
    return counted;
}

static void add(struct quota_count *count, enum quota_kind kind, uint32_t id, uint64_t blocks)
{
    struct quota_counted *counted = quota_count_find(count, (struct quota_owner){kind, id});
    if (counted == NULL) {
        counted = memory_new(sizeof(*counted));
        counted->key = quota_key(kind, id);
        HASH_ADD(by_key, count->owners, key, sizeof(counted->key), counted);
    }
    counted->blocks += (int64_t)blocks;
    counted->inodes++;
}

void quota_count_free(struct quota_count *count)
{
    struct quota_counted *counted, *next;
    HASH_ITER (by_key, count->owners, counted, next) {
        HASH_DELETE(by_key, count->owners, counted);
        free(counted);
    }
}

static int go_on(struct quota_count *count)
{
    if (count->inode_count % PAUSE_INODES == 0)
        coroutine_pause(count->volume->scheduler);
    return count->go_on != NULL ? count->go_on(count->context, count->inode_count) : 0;
}

static int add_inode(struct quota_count *count, const struct format_inode *inode)
{
    add(count, QUOTA_USER, inode->uid, inode->block_count);
    add(count, QUOTA_GROUP, inode->gid, inode->block_count);
    add(count, QUOTA_PROJECT, inode->project_id, inode->block_count);
    count->inode_count++;
    return go_on(count);
}

// --- blocks --------------------------------------------------------------------------------------

static int read_block(struct walk *walk, uint64_t address, uint64_t owner, enum block_type type,
                      void *buffer)
{
    struct cache *cache = walk->count->volume->cache;
    struct cache_identity identity = {.address = address, .owner = owner, .type = type};
    int result = cache_read_unlocked(cache, &identity, buffer);
    return error_is_check(result)
               ? cache_report_damage(cache, result, "block %llu: %s", (unsigned long long)address,
                                     error_text(result))
               : result;
}

static int read_inode(struct walk *walk, uint64_t number, void *buffer, struct format_inode *inode)
{
    struct volume *volume = walk->count->volume;
    const char *reason = NULL;
    if (!geometry_is_data_range(&volume->geometry, number, 1))
        return -ERROR_BLOCK_RANGE;
    int result = read_block(walk, number, number, BLOCK_TYPE_INODE, buffer);
    if (result != 0)
        return result;
    result = format_inode_decode(buffer, &volume->geometry, inode, &reason);
    return result == 0 ? 0
                       : cache_report_damage(volume->cache, result, "inode %llu: %s",
                                             (unsigned long long)number, reason);
}

// --- trees ---------------------------------------------------------------------------------------

// The leaves' items, in order, of a tree whose root's area this is.
struct scan {
    struct walk *walk;
    uint64_t owner;
    int (*item)(struct walk *walk, const struct format_item *item);
};

static int scan_area(const struct scan *scan, const void *area, size_t area_bytes, int level);

static int scan_child(const struct scan *scan, uint64_t block, int level)
{
    const struct geometry *g = &scan->walk->count->volume->geometry;
    if (!geometry_is_data_range(g, block, 1))
        return -ERROR_BLOCK_RANGE;
    struct tree_block_disk *node = block_buffer_new(BLOCK_BYTES);
    int result = read_block(scan->walk, block, scan->owner, BLOCK_TYPE_TREE_NODE, node);
    if (result == 0)
        result = scan_area(scan, node->area, sizeof(node->area), level);
    free(node);
    return result;
}

// `level`: what its parent asks for; negative: a root. It falls with each step, so there is no
// loop.
static int scan_area(const struct scan *scan, const void *area, size_t area_bytes, int level)
{
    struct format_node node;
    const char *reason = NULL;
    int result = format_node_open(&node, area, area_bytes, &reason);
    if (result == 0 && level >= 0 && node.level != level) {
        result = -ERROR_CORRUPT_TREE;
        reason = "a tree node has the wrong level";
    }
    if (result != 0)
        return cache_report_damage(scan->walk->count->volume->cache, result, "tree of %llu: %s",
                                   (unsigned long long)scan->owner, reason);
    for (unsigned i = 0; i < node.item_count && result == 0; i++) {
        struct format_item item = format_node_item(&node, i);
        result = node.level > 0 ? scan_child(scan, format_node_child(&node, i), node.level - 1)
                                : scan->item(scan->walk, &item);
    }
    return result;
}

// --- inodes --------------------------------------------------------------------------------------

static void push(struct walk *walk, uint64_t number, bool is_orphan)
{
    if (walk->found_count == walk->found_capacity) {
        walk->found_capacity = walk->found_capacity == 0 ? 1024 : walk->found_capacity * 2;
        walk->found = memory_resize(walk->found, walk->found_capacity, sizeof(*walk->found));
    }
    walk->found[walk->found_count++] = (struct found){number, is_orphan};
    wait_queue_wake_one(walk->count->volume->scheduler, &walk->changed);
}

static int find_entry(struct walk *walk, const struct format_item *item)
{
    struct format_dirent entry;
    const char *reason = NULL;
    if (item->key.kind != ITEM_DIRENT)
        return 0;
    int result = format_dirent_decode(item, &entry, &reason);
    if (result != 0)
        return cache_report_damage(walk->count->volume->cache, result, "%s", reason);
    push(walk, entry.inode, false);
    return 0;
}

static int find_orphan(struct walk *walk, const struct format_item *item)
{
    if (item->key.kind == ITEM_ORPHAN)
        push(walk, item->key.major, true);
    return 0;
}

static bool is_met_again(struct walk *walk, uint64_t number)
{
    struct met *met;
    HASH_FIND(by_number, walk->met, &number, sizeof(number), met);
    if (met != NULL)
        return true;
    met = memory_new(sizeof(*met));
    met->number = number;
    HASH_ADD(by_number, walk->met, number, sizeof(met->number), met);
    return false;
}

static int refuse_second_place(const struct walk *walk, uint64_t number)
{
    return cache_report_damage(walk->count->volume->cache, -ERROR_CORRUPT_DIRECTORY,
                               "directory %llu has two parents", (unsigned long long)number);
}

static int count_inode(struct walk *walk, const struct found *found, struct inode_disk *disk)
{
    struct format_inode inode;
    int result = read_inode(walk, found->number, disk, &inode);
    if (result != 0 || (found->is_orphan && inode.link_count > 0)) // in a truncation: it has a name
        return result;
    bool is_directory = S_ISDIR(inode.mode);
    if ((is_directory || inode.link_count > 1) && is_met_again(walk, found->number))
        return is_directory ? refuse_second_place(walk, found->number) : 0;
    result = add_inode(walk->count, &inode);
    if (result != 0 || !is_directory || found->is_orphan)
        return result;
    struct scan scan = {walk, found->number, find_entry};
    return scan_area(&scan, disk->root, sizeof(disk->root), -1);
}

static int find_orphans(struct walk *walk, uint32_t slot)
{
    const struct geometry *g = &walk->count->volume->geometry;
    struct slot_state_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct scan scan = {walk, slot, find_orphan};
    int result =
        read_block(walk, geometry_slot_state_block(g, slot), slot, BLOCK_TYPE_SLOT_STATE, disk);
    if (result == 0)
        result = scan_area(&scan, disk->orphan_root, sizeof(disk->orphan_root), -1);
    free(disk);
    return result;
}

// --- readers -------------------------------------------------------------------------------------

// False: there is no more, and nobody is left who could find some.
static bool take(struct walk *walk, struct found *found)
{
    while (walk->result == 0 && walk->found_count == 0 && walk->busy_count > 0)
        wait_queue_wait(walk->count->volume->scheduler, &walk->changed);
    if (walk->result != 0 || walk->found_count == 0)
        return false;
    *found = walk->found[--walk->found_count];
    return true;
}

static void read_found(void *argument)
{
    struct walk *walk = argument;
    struct scheduler *scheduler = walk->count->volume->scheduler;
    struct inode_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct found found;
    while (take(walk, &found)) {
        walk->busy_count++;
        int result = count_inode(walk, &found, disk);
        walk->busy_count--;
        if (walk->result == 0)
            walk->result = result;
    }
    free(disk);
    walk->reader_count--;
    wait_queue_wake_all(scheduler, &walk->changed);
}

static void read_all(struct walk *walk)
{
    struct scheduler *scheduler = walk->count->volume->scheduler;
    for (walk->reader_count = 0; walk->reader_count < READERS; walk->reader_count++)
        coroutine_start(scheduler, "quota scan", read_found, walk);
    while (walk->reader_count > 0)
        wait_queue_wait(scheduler, &walk->changed);
}

static void free_walk(struct walk *walk)
{
    struct met *met, *next;
    HASH_ITER (by_number, walk->met, met, next) {
        HASH_DELETE(by_number, walk->met, met);
        free(met);
    }
    free(walk->found);
}

int quota_count_run(struct quota_count *count)
{
    const struct geometry *g = &count->volume->geometry;
    struct walk walk = {.count = count};
    wait_queue_init(&walk.changed);
    push(&walk, g->root_inode, false);
    for (uint32_t slot = 0; slot < g->slot_count && walk.result == 0; slot++)
        walk.result = find_orphans(&walk, slot);
    read_all(&walk);
    free_walk(&walk);
    return walk.result;
}
