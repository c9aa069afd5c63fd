// SPDX-License-Identifier: Apache-2.0
// The count is a graph of the blocks that it has read: inodes, and the nodes of directories and
// orphan lists. An inode counts once, for as long as any block refers to it. A block that is read
// again replaces its own usage and references, so the work depends on what has changed.
//
// Each file costs one block, so reading goes in rounds. A round sorts the blocks that were found
// before, and several readers fetch them in spans: one request for all that lie close together.
// What these blocks refer to is left to a later round.
#include "fs/quota/quota_count.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/error.h"
#include "base/hash_limit.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/cache/cache.h"
#include "fs/format/format_decode.h"
#include "fs/volume/volume.h"

enum { ROUND_BLOCKS_MAX = 1 << 16 }; // limits how long the sort keeps the thread
enum { SPAN_BLOCKS = 128, GAP_BLOCKS = 8 };

// What a reference expects of a block. Outdated references may disagree about an address.
struct place {
    uint64_t address;
    uint64_t owner; // of an inode: itself
    enum block_type type;
    int16_t level;  // of a node
    bool is_orphan; // an orphan list leads to it
};

struct usage {
    uint64_t blocks;
    uint32_t ids[QUOTA_KIND_COUNT];
};

struct block_list {
    struct block **items;
    uint32_t count, capacity;
};

struct block {
    struct place place;
    struct usage usage; // if is_counted
    struct block_list children;
    uint32_t id; // its index in `blocks`, plus 1
    uint32_t reference_count;
    uint32_t referrers; // their IDs combined by XOR, which is the ID of a sole one; 0 for a root
    uint32_t climb;     // the number of the climb that has passed it; 0: none
    bool is_pending, is_invalid, is_counted;
    bool is_container;          // a directory or a node, which has one referrer
    struct block *same_address; // in a list from the one that is in the hash table
    UT_hash_handle by_address;
};

// The references that a block had before it was read again.
struct outdated {
    uint32_t referrer;
    struct block_list children;
    struct outdated *next;
};

struct quota_count {
    struct volume *volume;
    quota_count_progress *progress;
    void *context;
    struct quota_counted *owners; // by key
    uint64_t inode_count;

    struct block_list blocks; // all
    struct block *by_address;
    struct block_list pending; // a stack
    struct block_list invalid; // at some time
    struct outdated *outdated;
    uint32_t slot_count;  // whose orphan lists are roots
    size_t doubled_count; // containers with several referrers
    bool is_frozen;       // so guests wait for the count
    bool reports_damage;  // every block that is still read is in use

    struct block_list round; // by address
    size_t taken_count, visit_count;
    unsigned reader_count; // that have not ended
    struct wait_queue ended;
    int result; // the first error ends it
};

static void list_add(struct block_list *list, struct block *block)
{
    if (list->count == list->capacity) {
        CHECK(list->capacity <= UINT32_MAX / 2);
        list->capacity = MAX(4, list->capacity * 2);
        list->items = memory_resize(list->items, list->capacity, sizeof(struct block *));
    }
    list->items[list->count++] = block;
}

// --- adding up -----------------------------------------------------------------------------------

static struct quota_counted *find_owner(const struct quota_count *count, uint64_t key)
{
    struct quota_counted *counted;
    HASH_FIND(by_key, count->owners, &key, sizeof(key), counted);
    return counted;
}

const struct quota_counted *quota_count_find(const struct quota_count *count,
                                             struct quota_owner owner)
{
    return find_owner(count, quota_key(owner.kind, owner.id));
}

const struct quota_counted *quota_count_owners(const struct quota_count *count)
{
    return count->owners;
}

static void add_to_owner(struct quota_count *count, uint64_t key, int64_t blocks, int inodes)
{
    struct quota_counted *counted = find_owner(count, key);
    if (counted == NULL) {
        counted = memory_new(sizeof(*counted));
        counted->key = key;
        HASH_ADD(by_key, count->owners, key, sizeof(counted->key), counted);
    }
    counted->blocks += blocks;
    counted->inodes += inodes;
    if (counted->inodes == 0) {
        HASH_DELETE(by_key, count->owners, counted);
        free(counted);
    }
}

static void set_counted(struct quota_count *count, struct block *block, bool is_counted)
{
    int sign = is_counted ? 1 : -1;
    if (block->is_counted == is_counted)
        return;
    block->is_counted = is_counted;
    for (int kind = 0; kind < QUOTA_KIND_COUNT; kind++)
        add_to_owner(count, quota_key((enum quota_kind)kind, block->usage.ids[kind]),
                     sign * (int64_t)block->usage.blocks, sign);
    count->inode_count += (uint64_t)sign;
}

// --- the graph -----------------------------------------------------------------------------------

static struct block *first_at(const struct quota_count *count, uint64_t address)
{
    struct block *block;
    HASH_FIND(by_address, count->by_address, &address, sizeof(address), block);
    return block;
}

static struct block *get_block(struct quota_count *count, struct place place)
{
    struct block *first = first_at(count, place.address), *block;
    for (block = first; block != NULL; block = block->same_address) {
        if (block->place.owner == place.owner && block->place.type == place.type &&
            block->place.level == place.level && block->place.is_orphan == place.is_orphan)
            return block;
    }
    block = memory_new(sizeof(*block));
    block->place = place;
    list_add(&count->blocks, block);
    block->id = count->blocks.count;
    if (first == NULL) {
        HASH_ADD(by_address, count->by_address, place.address, sizeof(place.address), block);
    } else {
        block->same_address = first->same_address;
        first->same_address = block;
    }
    return block;
}

static void want_read(struct quota_count *count, struct block *block)
{
    if (!block->is_pending)
        list_add(&count->pending, block);
    block->is_pending = true;
}

static bool is_doubled(const struct block *block)
{
    return block->is_container && block->reference_count > 1;
}

static void set_container(struct quota_count *count, struct block *block, bool is_container)
{
    count->doubled_count -= is_doubled(block);
    block->is_container = is_container;
    count->doubled_count += is_doubled(block);
}

static void change_references(struct quota_count *count, struct block *block, uint32_t referrer,
                              int change)
{
    count->doubled_count -= is_doubled(block);
    block->reference_count += (uint32_t)change;
    block->referrers ^= referrer;
    count->doubled_count += is_doubled(block);
}

// `from` is NULL for a root.
static void refer(struct quota_count *count, struct block *from, struct place place)
{
    struct block *block = get_block(count, place);
    change_references(count, block, from != NULL ? from->id : 0, 1);
    if (block->reference_count == 1)
        want_read(count, block);
    if (from != NULL)
        list_add(&from->children, block);
}

// Its references stay until the end. Otherwise a directory that has moved would be forgotten with
// all that is below it, if its old parent were read before the new one.
static void forget_content(struct quota_count *count, struct block *block)
{
    set_counted(count, block, false);
    set_container(count, block, false);
    block->is_invalid = false;
    if (block->children.count == 0)
        return;
    struct outdated *outdated = memory_new(sizeof(*outdated));
    *outdated = (struct outdated){block->id, block->children, count->outdated};
    count->outdated = outdated;
    block->children = (struct block_list){};
}

void quota_count_note_written(struct quota_count *count, uint64_t address)
{
    for (struct block *block = first_at(count, address); block != NULL; block = block->same_address)
        want_read(count, block);
}

// --- what a block says ---------------------------------------------------------------------------

static struct place inode_place(uint64_t number, bool is_orphan)
{
    return (struct place){number, number, BLOCK_TYPE_INODE, .is_orphan = is_orphan};
}

static int add_child(struct quota_count *count, struct block *from, struct place place)
{
    if (!geometry_is_data_range(&count->volume->geometry, place.address, 1))
        return -ERROR_BLOCK_RANGE;
    refer(count, from, place);
    return 0;
}

static int scan_item(struct quota_count *count, struct block *in, const struct format_item *item,
                     const char **reason)
{
    struct format_dirent entry;
    if (item->key.kind != (in->place.is_orphan ? ITEM_ORPHAN : ITEM_DIRENT))
        return 0;
    if (in->place.is_orphan)
        return add_child(count, in, inode_place(item->key.major, true));
    int result = format_dirent_decode(item, &entry, reason);
    return result != 0 ? result : add_child(count, in, inode_place(entry.inode, false));
}

// A node of a directory or an orphan list, which is stored in the block `in`.
static int scan_area(struct quota_count *count, struct block *in, const void *area,
                     size_t area_bytes, const char **reason)
{
    struct format_node node;
    int result = format_node_open(&node, area, area_bytes, reason);
    if (result != 0)
        return result;
    if (in->place.type == BLOCK_TYPE_TREE_NODE && node.level != in->place.level) {
        *reason = "a tree node has the wrong level";
        return -ERROR_CORRUPT_TREE;
    }
    set_container(count, in, true);
    for (unsigned i = 0; i < node.item_count && result == 0; i++) {
        struct format_item item = format_node_item(&node, i);
        if (node.level == 0)
            result = scan_item(count, in, &item, reason);
        else
            result = add_child(count, in,
                               (struct place){format_node_child(&node, i), in->place.owner,
                                              BLOCK_TYPE_TREE_NODE, (int16_t)(node.level - 1),
                                              in->place.is_orphan});
    }
    return result;
}

static int scan_inode(struct quota_count *count, struct block *block, const struct inode_disk *disk,
                      const char **reason)
{
    struct format_inode inode;
    int result = format_inode_decode(disk, &count->volume->geometry, &inode, reason);
    if (result != 0)
        return result;
    if (block->place.is_orphan && inode.link_count > 0) // in a truncation: it has a name
        return 0;
    block->usage = (struct usage){
        inode.block_count,
        {[QUOTA_USER] = inode.uid, [QUOTA_GROUP] = inode.gid, [QUOTA_PROJECT] = inode.project_id}};
    set_counted(count, block, true);
    if (!S_ISDIR(inode.mode) || block->place.is_orphan)
        return 0;
    return scan_area(count, block, disk->root, sizeof(disk->root), reason);
}

static int scan(struct quota_count *count, struct block *block, const void *bytes,
                const char **reason)
{
    const struct slot_state_disk *state = bytes;
    const struct tree_block_disk *node = bytes;
    if (block->place.type == BLOCK_TYPE_INODE)
        return scan_inode(count, block, bytes, reason);
    if (block->place.type == BLOCK_TYPE_SLOT_STATE)
        return scan_area(count, block, state->orphan_root, sizeof(state->orphan_root), reason);
    return scan_area(count, block, node->area, sizeof(node->area), reason);
}

// A block may be invalid because it is being written, is not written yet, or has been freed.
static int take_invalid(struct quota_count *count, struct block *block, int error,
                        const char *reason)
{
    if (count->reports_damage)
        return cache_report_damage(count->volume->cache, error, "block %llu of owner %llu: %s",
                                   (unsigned long long)block->place.address,
                                   (unsigned long long)block->place.owner,
                                   reason != NULL ? reason : error_text(error));
    forget_content(count, block);
    block->is_invalid = true;
    list_add(&count->invalid, block);
    return 0;
}

// --- readers -------------------------------------------------------------------------------------

// The daemon is exempt from the OOM killer, which would end VMs in its place (rule 35).
static bool is_too_large(const struct quota_count *count)
{
    uint64_t bytes_max = count->volume->options.cache_bytes;
    return (uint64_t)count->blocks.count * QUOTA_COUNT_BLOCK_BYTES >
           (bytes_max != 0 ? bytes_max : CACHE_BYTES_DEFAULT);
}

// Unless `is_read`, or if `bytes` are invalid, the block is read alone. Only that read's errors
// count, because a span also covers blocks that do not matter here.
static int visit(struct quota_count *count, struct block *block, void *bytes, bool is_read)
{
    struct cache *cache = count->volume->cache;
    const struct place *place = &block->place;
    const struct cache_identity identity = {
        .address = place->address, .owner = place->owner, .type = place->type};
    const char *reason = NULL;
    bool is_valid = is_read && cache_verify(cache, &identity, bytes) == 0;
    int result = is_valid ? 0 : cache_read_unlocked(cache, &identity, bytes);
    block->is_pending = false;
    forget_content(count, block);
    if (result == 0)
        result = scan(count, block, bytes, &reason);
    if (error_is_check(result))
        result = take_invalid(count, block, result, reason);
    if (result == 0 && is_too_large(count))
        result = -E2BIG;
    if (block->is_container)
        coroutine_pause(count->volume->scheduler);
    else
        coroutine_pause_in_loop(count->volume->scheduler, count->visit_count++);
    return result != 0 ? result : count->progress(count->context, count->inode_count);
}

// How many of the round's next blocks one request can read.
static size_t measure_span(const struct quota_count *count)
{
    struct block *const *span = &count->round.items[count->taken_count];
    uint64_t first = span[0]->place.address;
    size_t length = 1;
    for (; count->taken_count + length < count->round.count; length++) {
        uint64_t next = span[length]->place.address;
        if (next - first >= SPAN_BLOCKS || next - span[length - 1]->place.address > GAP_BLOCKS ||
            !geometry_is_data_range(&count->volume->geometry, first, next - first + 1))
            break;
    }
    return length;
}

static int read_span(struct quota_count *count, struct block *const *span, size_t length)
{
    struct volume *volume = count->volume;
    uint64_t first = span[0]->place.address;
    size_t bytes = (size_t)(span[length - 1]->place.address - first + 1) * BLOCK_BYTES;
    uint8_t *buffer = block_buffer_new(bytes);
    bool is_read = length > 1 && block_device_read(volume->device, volume->scheduler,
                                                   first * BLOCK_BYTES, buffer, bytes) == 0;
    int result = 0;
    for (size_t i = 0; i < length && result == 0 && count->result == 0; i++)
        result =
            visit(count, span[i], buffer + (span[i]->place.address - first) * BLOCK_BYTES, is_read);
    free(buffer);
    return result;
}

static void read_spans(void *argument)
{
    struct quota_count *count = argument;
    if (!count->is_frozen)
        coroutine_enter_background(count->volume->scheduler);
    while (count->result == 0 && count->taken_count < count->round.count) {
        struct block *const *span = &count->round.items[count->taken_count];
        size_t length = measure_span(count);
        count->taken_count += length;
        int result = read_span(count, span, length);
        if (count->result == 0)
            count->result = result;
    }
    count->reader_count--;
    wait_queue_wake_all(count->volume->scheduler, &count->ended);
}

static int compare_addresses(const void *left, const void *right)
{
    const struct block *a = *(struct block *const *)left, *b = *(struct block *const *)right;
    return (a->place.address > b->place.address) - (a->place.address < b->place.address);
}

static void run_round(struct quota_count *count, unsigned reader_count)
{
    struct scheduler *scheduler = count->volume->scheduler;
    struct block_list *round = &count->round;
    count->taken_count = round->count = 0;
    while (count->pending.count > 0 && round->count < ROUND_BLOCKS_MAX)
        list_add(round, count->pending.items[--count->pending.count]);
    qsort(round->items, round->count, sizeof(struct block *), compare_addresses);
    for (; count->reader_count < MIN(round->count, reader_count); count->reader_count++)
        coroutine_start(scheduler, "quota scan", read_spans, count);
    while (count->reader_count > 0)
        wait_queue_wait(scheduler, &count->ended);
}

static int read_pending(struct quota_count *count, unsigned reader_count, size_t block_max)
{
    const struct geometry *g = &count->volume->geometry;
    for (; count->slot_count < g->slot_count; count->slot_count++)
        refer(count, NULL,
              (struct place){geometry_slot_state_block(g, count->slot_count), count->slot_count,
                             BLOCK_TYPE_SLOT_STATE, .is_orphan = true});
    while (count->result == 0 && count->pending.count > 0) {
        if (count->pending.count > block_max)
            return -EAGAIN;
        run_round(count, reader_count);
        block_max -= count->round.count;
    }
    return count->result;
}

int quota_count_read(struct quota_count *count, unsigned reader_count)
{
    count->is_frozen = false;
    return read_pending(count, reader_count, SIZE_MAX);
}

// --- the end -------------------------------------------------------------------------------------

static void free_outdated(struct quota_count *count, struct outdated *outdated)
{
    free(outdated->children.items);
    free(outdated);
    coroutine_pause_in_loop(count->volume->scheduler, count->visit_count++);
}

// `kept` receives the containers that still had a referrer when they lost one.
static void drop_outdated(struct quota_count *count, struct block_list *kept)
{
    while (count->outdated != NULL) {
        struct outdated *outdated = count->outdated;
        count->outdated = outdated->next;
        for (uint32_t i = 0; i < outdated->children.count; i++) {
            struct block *block = outdated->children.items[i];
            change_references(count, block, outdated->referrer, -1);
            if (block->reference_count == 0)
                forget_content(count, block);
            else if (block->is_container)
                list_add(kept, block);
        }
        free_outdated(count, outdated);
    }
}

// Freed blocks are not written (rule 4), so deleted directories may seem to contain each other. The
// first of them that was found has lost the reference that led to it, and is among `kept`. No
// container has several referrers here.
static bool has_cycle(struct quota_count *count, const struct block_list *kept)
{
    for (uint32_t climb = 1; climb <= kept->count; climb++) {
        struct block *block = kept->items[climb - 1];
        while (block->climb == 0 && block->referrers != 0) {
            block->climb = climb;
            block = count->blocks.items[block->referrers - 1];
        }
        if (block->climb == climb)
            return true;
    }
    return false;
}

// Afterwards only blocks that are in use have a reference.
static int drop_unused(struct quota_count *count)
{
    struct block_list kept = {};
    drop_outdated(count, &kept);
    bool is_misled = kept.count > 0 && (count->doubled_count > 0 || has_cycle(count, &kept));
    free(kept.items);
    return is_misled && !SABOTAGE(recount_keeps_cycle) ? -ESTALE : 0;
}

static int read_invalid_again(struct quota_count *count)
{
    count->reports_damage = true;
    for (uint32_t i = 0; i < count->invalid.count; i++) {
        if (count->invalid.items[i]->is_invalid)
            want_read(count, count->invalid.items[i]);
    }
    return read_pending(count, QUOTA_COUNT_READERS_MAX, SIZE_MAX);
}

static int refuse_second_parent(const struct quota_count *count)
{
    struct block *const *block = count->blocks.items;
    while (!is_doubled(*block))
        block++;
    return cache_report_damage(count->volume->cache, -ERROR_CORRUPT_DIRECTORY,
                               "directory or tree node %llu has two parents",
                               (unsigned long long)(*block)->place.address);
}

int quota_count_finish(struct quota_count *count, size_t block_max)
{
    count->is_frozen = true;
    int result = read_pending(count, QUOTA_COUNT_READERS_MAX, block_max);
    if (result == 0)
        result = drop_unused(count);
    if (result == 0)
        result = read_invalid_again(count);
    if (result == 0 && count->doubled_count > 0)
        result = refuse_second_parent(count);
    return result != 0 ? result : count->progress(count->context, count->inode_count);
}

// --- life ----------------------------------------------------------------------------------------

struct quota_count *quota_count_new(struct volume *volume, quota_count_progress *progress,
                                    void *context)
{
    struct quota_count *count = memory_new(sizeof(*count));
    *count = (struct quota_count){.volume = volume, .progress = progress, .context = context};
    wait_queue_init(&count->ended);
    refer(count, NULL, inode_place(volume->geometry.root_inode, false));
    return count;
}

void quota_count_free(struct quota_count *count)
{
    struct quota_counted *counted = count->owners, *next;
    HASH_CLEAR(by_key, count->owners);
    for (; counted != NULL; counted = next) {
        next = counted->by_key.next;
        free(counted);
    }
    while (count->outdated != NULL) {
        struct outdated *outdated = count->outdated;
        count->outdated = outdated->next;
        free_outdated(count, outdated);
    }
    HASH_CLEAR(by_address, count->by_address);
    for (uint32_t i = 0; i < count->blocks.count; i++) {
        free(count->blocks.items[i]->children.items);
        free(count->blocks.items[i]);
        coroutine_pause_in_loop(count->volume->scheduler, i);
    }
    free(count->blocks.items);
    free(count->pending.items);
    free(count->invalid.items);
    free(count->round.items);
    free(count);
}
