// SPDX-License-Identifier: Apache-2.0
// The volume is frozen meanwhile, on all nodes, and each file costs one block. So the walk goes in
// rounds. A round sorts the blocks that were found before, and several readers fetch them in spans:
// one request for all that lie close together. What these blocks refer to is left to a later round.
#include "fs/quota/quota_count.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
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
enum { ROUND_BLOCKS_MAX = 1 << 18 }; // limits how long the sort keeps the thread
enum { SPAN_BLOCKS = 128, GAP_BLOCKS = 8 };

// An inode or a tree node that is still to be read.
struct found {
    uint64_t block;
    uint64_t owner; // of an inode: itself
    enum block_type type;
    int16_t level;  // of a node, as its parent says
    bool is_orphan; // an orphan list leads to it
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
    struct found *round; // by block
    size_t round_count, taken_count;
    struct met *met;       // by number
    unsigned reader_count; // that have not ended
    struct wait_queue ended;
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

static struct cache_identity identity_of(const struct found *found)
{
    return (struct cache_identity){
        .address = found->block, .owner = found->owner, .type = found->type};
}

static int read_block(struct walk *walk, const struct found *found, void *buffer)
{
    struct cache *cache = walk->count->volume->cache;
    struct cache_identity identity = identity_of(found);
    int result = cache_read_unlocked(cache, &identity, buffer);
    return error_is_check(result)
               ? cache_report_damage(cache, result, "block %llu: %s",
                                     (unsigned long long)found->block, error_text(result))
               : result;
}

static int push(struct walk *walk, struct found found)
{
    if (!geometry_is_data_range(&walk->count->volume->geometry, found.block, 1))
        return -ERROR_BLOCK_RANGE;
    if (walk->found_count == walk->found_capacity) {
        walk->found_capacity = walk->found_capacity == 0 ? 1024 : walk->found_capacity * 2;
        walk->found = memory_resize(walk->found, walk->found_capacity, sizeof(*walk->found));
    }
    walk->found[walk->found_count++] = found;
    return 0;
}

static int push_inode(struct walk *walk, uint64_t number, bool is_orphan)
{
    return push(walk, (struct found){number, number, BLOCK_TYPE_INODE, .is_orphan = is_orphan});
}

// --- trees ---------------------------------------------------------------------------------------

static int find_entry(struct walk *walk, const struct format_item *item)
{
    struct format_dirent entry;
    const char *reason = NULL;
    if (item->key.kind != ITEM_DIRENT)
        return 0;
    int result = format_dirent_decode(item, &entry, &reason);
    if (result != 0)
        return cache_report_damage(walk->count->volume->cache, result, "%s", reason);
    return push_inode(walk, entry.inode, false);
}

static int find_orphan(struct walk *walk, const struct format_item *item)
{
    return item->key.kind == ITEM_ORPHAN ? push_inode(walk, item->key.major, true) : 0;
}

// A node of a directory or an orphan list, which is stored in the block `in`. The level falls with
// each step, so there is no loop.
static int scan_area(struct walk *walk, const struct found *in, const void *area, size_t area_bytes)
{
    struct format_node node;
    const char *reason = NULL;
    int result = format_node_open(&node, area, area_bytes, &reason);
    if (result == 0 && in->type == BLOCK_TYPE_TREE_NODE && node.level != in->level) {
        result = -ERROR_CORRUPT_TREE;
        reason = "a tree node has the wrong level";
    }
    if (result != 0)
        return cache_report_damage(walk->count->volume->cache, result, "tree of %llu: %s",
                                   (unsigned long long)in->owner, reason);
    for (unsigned i = 0; i < node.item_count && result == 0; i++) {
        struct format_item item = format_node_item(&node, i);
        if (node.level == 0)
            result = in->is_orphan ? find_orphan(walk, &item) : find_entry(walk, &item);
        else
            result = push(walk, (struct found){format_node_child(&node, i), in->owner,
                                               BLOCK_TYPE_TREE_NODE, (int16_t)(node.level - 1),
                                               in->is_orphan});
    }
    return result;
}

// --- inodes --------------------------------------------------------------------------------------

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

static int count_inode(struct walk *walk, const struct found *found, const struct inode_disk *disk)
{
    struct volume *volume = walk->count->volume;
    struct format_inode inode;
    const char *reason = NULL;
    int result = format_inode_decode(disk, &volume->geometry, &inode, &reason);
    if (result != 0)
        return cache_report_damage(volume->cache, result, "inode %llu: %s",
                                   (unsigned long long)found->block, reason);
    if (found->is_orphan && inode.link_count > 0) // in a truncation: it has a name
        return 0;
    bool is_directory = S_ISDIR(inode.mode);
    if ((is_directory || inode.link_count > 1) && is_met_again(walk, found->block))
        return is_directory ? refuse_second_place(walk, found->block) : 0;
    result = add_inode(walk->count, &inode);
    if (result != 0 || !is_directory || found->is_orphan)
        return result;
    return scan_area(walk, found, disk->root, sizeof(disk->root));
}

static int find_orphans(struct walk *walk, uint32_t slot)
{
    struct found state = {geometry_slot_state_block(&walk->count->volume->geometry, slot), slot,
                          BLOCK_TYPE_SLOT_STATE, .is_orphan = true};
    struct slot_state_disk *disk = block_buffer_new(BLOCK_BYTES);
    int result = read_block(walk, &state, disk);
    if (result == 0)
        result = scan_area(walk, &state, disk->orphan_root, sizeof(disk->orphan_root));
    free(disk);
    return result;
}

// --- readers -------------------------------------------------------------------------------------

// Unless `is_read`, or if `bytes` are invalid, the block is read alone. Only that read reports
// errors, because a span also covers blocks that do not matter here.
static int visit(struct walk *walk, const struct found *found, void *bytes, bool is_read)
{
    struct cache_identity identity = identity_of(found);
    const struct tree_block_disk *node = bytes;
    bool is_valid = is_read && cache_verify(walk->count->volume->cache, &identity, bytes) == 0;
    int result = is_valid ? 0 : read_block(walk, found, bytes);
    if (result != 0)
        return result;
    return found->type == BLOCK_TYPE_INODE ? count_inode(walk, found, bytes)
                                           : scan_area(walk, found, node->area, sizeof(node->area));
}

// How many of the round's next blocks one request can read.
static size_t measure_span(const struct walk *walk)
{
    const struct found *span = &walk->round[walk->taken_count];
    size_t count = 1;
    for (; walk->taken_count + count < walk->round_count; count++) {
        uint64_t length = span[count].block - span[0].block + 1;
        if (length > SPAN_BLOCKS || span[count].block - span[count - 1].block > GAP_BLOCKS ||
            !geometry_is_data_range(&walk->count->volume->geometry, span[0].block, length))
            break;
    }
    return count;
}

static int read_span(struct walk *walk, const struct found *span, size_t count)
{
    struct volume *volume = walk->count->volume;
    size_t bytes = (size_t)(span[count - 1].block - span[0].block + 1) * BLOCK_BYTES;
    uint8_t *buffer = block_buffer_new(bytes);
    bool is_read = count > 1 && block_device_read(volume->device, volume->scheduler,
                                                  span[0].block * BLOCK_BYTES, buffer, bytes) == 0;
    int result = 0;
    for (size_t i = 0; i < count && result == 0 && walk->result == 0; i++)
        result =
            visit(walk, &span[i], buffer + (span[i].block - span[0].block) * BLOCK_BYTES, is_read);
    free(buffer);
    return result;
}

static void read_spans(void *argument)
{
    struct walk *walk = argument;
    while (walk->result == 0 && walk->taken_count < walk->round_count) {
        const struct found *span = &walk->round[walk->taken_count];
        size_t count = measure_span(walk);
        walk->taken_count += count;
        int result = read_span(walk, span, count);
        if (walk->result == 0)
            walk->result = result;
    }
    walk->reader_count--;
    wait_queue_wake_all(walk->count->volume->scheduler, &walk->ended);
}

static int compare_blocks(const void *left, const void *right)
{
    const struct found *a = left, *b = right;
    return (a->block > b->block) - (a->block < b->block);
}

static void run_round(struct walk *walk)
{
    struct scheduler *scheduler = walk->count->volume->scheduler;
    size_t count = MIN(walk->found_count, ROUND_BLOCKS_MAX);
    walk->found_count -= count;
    walk->round = memory_resize(walk->round, count, sizeof(*walk->round));
    memcpy(walk->round, &walk->found[walk->found_count], count * sizeof(*walk->round));
    qsort(walk->round, count, sizeof(*walk->round), compare_blocks);
    walk->round_count = count;
    walk->taken_count = 0;
    for (walk->reader_count = 0; walk->reader_count < MIN(count, READERS); walk->reader_count++)
        coroutine_start(scheduler, "quota scan", read_spans, walk);
    while (walk->reader_count > 0)
        wait_queue_wait(scheduler, &walk->ended);
}

static void free_walk(struct walk *walk)
{
    struct met *met, *next;
    HASH_ITER (by_number, walk->met, met, next) {
        HASH_DELETE(by_number, walk->met, met);
        free(met);
    }
    free(walk->found);
    free(walk->round);
}

int quota_count_run(struct quota_count *count)
{
    const struct geometry *g = &count->volume->geometry;
    struct walk walk = {.count = count};
    wait_queue_init(&walk.ended);
    walk.result = push_inode(&walk, g->root_inode, false);
    for (uint32_t slot = 0; slot < g->slot_count && walk.result == 0; slot++)
        walk.result = find_orphans(&walk, slot);
    while (walk.result == 0 && walk.found_count > 0)
        run_round(&walk);
    free_walk(&walk);
    return walk.result;
}
