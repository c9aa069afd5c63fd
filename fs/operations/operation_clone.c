// SPDX-License-Identifier: Apache-2.0
// Clones: a file that has the blocks of another one, as of one moment (docs/internals/clones.md).
//
//   LOCK_INODE EX of both ─► lanes of the first are drained ─► first writes in its map: the moment
//     ─► its map is shared, or copied step by step ─► the first is written again, by copy on write
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/data/file_clone.h"
#include "fs/data/file_inline.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_size.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/inode_locks.h"
#include "fs/operations/clone_group.h"
#include "fs/operations/operation_private.h"
#include "fs/quota/quota.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"
#include "fs/walks/map_clone.h"
#include "journal/journal.h"

// Two files; LOCK_INODE of both is held EXCLUSIVE.
struct cloning {
    struct open_inode *from_open, *to_open; // NULL: this node has not opened it
    struct inode from, to;
    bool is_loaded;
    bool shares_map;
    bool is_allowed; // by quotas
};

// --- the volume's feature -----------------------------------------------------------------------

static int set_feature(struct volume *volume)
{
    int result = freeze_enter(volume->freeze);
    if (result != 0)
        return result;
    result = superblock_set_incompat(volume, FEATURE_INCOMPAT_CLONES);
    freeze_leave(volume->freeze);
    return result;
}

// Before the first block gets a second owner the superblock says so: a program that would free or
// write such blocks does not mount the volume any more.
static int enable_clones(struct volume *volume)
{
    if ((volume->geometry.feature_incompat & FEATURE_INCOMPAT_CLONES) != 0)
        return 0;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_INTERRUPTIBLE);
    if (result == 0) {
        result = set_feature(volume);
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    if (result == 0)
        volume->geometry.feature_incompat |= FEATURE_INCOMPAT_CLONES;
    return result;
}

// --- a map that can be shared --------------------------------------------------------------------

// With LOCK_SHARED it only looks.
static int prepare_some(struct volume *volume, uint64_t number, enum lock_mode mode, bool *has_more)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, mode);
    if (result != 0)
        return result;
    struct open_inode *open = open_inode_find(volume, number);
    if (mode == LOCK_EXCLUSIVE && map_clone_needs_preparing(open, &inode))
        result = map_clone_prepare_some(open, &inode);
    *has_more = map_clone_needs_preparing(open, &inode);
    if (inode_has_map_tree(&inode)) // its guest gets the locks back at once
        coroutine_enter_background(volume->scheduler);
    live_inode_release(&inode, &set);
    return result;
}

int operation_prepare_clone(struct volume *volume, uint64_t inode)
{
    bool has_more = false;
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = prepare_some(volume, inode, LOCK_SHARED, &has_more);
    if (result != 0 || !has_more || volume->upcalls->volume_allow_shared_maps(volume) != 0)
        return result;
    while (result == 0 && has_more) {
        result = prepare_some(volume, inode, LOCK_EXCLUSIVE, &has_more);
        coroutine_pause(volume->scheduler);
    }
    return result;
}

// --- both files ----------------------------------------------------------------------------------

static int load(struct cloning *c, struct volume *volume, uint64_t from, uint64_t to)
{
    int result = live_inode_load(&c->from, volume, from);
    if (result != 0)
        return result;
    result = live_inode_load(&c->to, volume, to);
    if (result != 0) {
        inode_unload(&c->from);
        return result;
    }
    c->from_open = open_inode_find(volume, from);
    c->to_open = open_inode_find(volume, to);
    c->is_loaded = true;
    return 0;
}

static void unload(struct cloning *c)
{
    if (!c->is_loaded)
        return;
    inode_unload(&c->from);
    inode_unload(&c->to);
    c->is_loaded = false;
}

static int check_target(const struct cloning *c)
{
    if (!inode_is_regular(&c->from) || !inode_is_regular(&c->to))
        return -EINVAL;
    if (inode_is_protected(&c->to))
        return -EPERM;
    return open_inode_is_shut_out(c->to_open, &c->to) ? -EBUSY : 0; // a machine runs on it
}

// Truncations have ended, and no lane is under way: a write that came later would be in both files.
static int stop_writes(struct cloning *c)
{
    int result = file_size_settle(&c->from);
    if (result == 0)
        result = file_size_settle(&c->to);
    if (result == 0 && !SABOTAGE(clone_skip_drain))
        open_inode_drain(c->from_open);
    if (result == 0)
        open_inode_drain(c->to_open);
    return result;
}

// Everything that was written is in the maps.
static int flush(struct cloning *c)
{
    int result = open_inode_flush(c->from_open, &c->from);
    return result != 0 ? result : open_inode_flush(c->to_open, &c->to);
}

// --- a whole file --------------------------------------------------------------------------------

static int copy_inline(struct cloning *c)
{
    uint8_t content[FILE_INLINE_BYTES_MAX];
    size_t size = inode_size(&c->from);
    int result = file_inline_read(&c->from, 0, content, size);
    return result != 0 ? result : file_inline_write(&c->to, 0, content, size);
}

static int clone_blocks(struct cloning *c)
{
    c->shares_map = map_clone_is_possible(c->from_open, &c->from, &c->to);
    if (c->shares_map)
        return map_clone(&c->from, &c->to, c->is_allowed);
    uint64_t size = inode_size(&c->from);
    struct file_clone clone = {
        .from = &c->from,
        .to = &c->to,
        .block_count = (size + BLOCK_BYTES - 1) / BLOCK_BYTES,
        .size = size,
        .is_allowed = c->is_allowed,
    };
    int result = file_clone_blocks(&clone);
    return result != 0 ? result : file_size_set(&c->to, c->to_open, size);
}

static int clone_loaded(struct cloning *c)
{
    int result = flush(c);
    if (result == 0)
        result = file_size_set(&c->to, c->to_open, 0);
    if (result == 0) // what was allocated behind the end
        result = file_blocks_remove(&c->to, 0, EXTENT_FILE_BLOCKS);
    if (result == 0)
        result = file_is_inline(&c->from);
    if (result < 0)
        return result;
    result = result == 1 ? copy_inline(c) : clone_blocks(c);
    if (result != 0)
        file_size_set(&c->to, c->to_open, 0); // what it got so far goes again
    return result;
}

// --- several at one moment ----------------------------------------------------------------------

struct group {
    struct volume *volume;
    const struct clone_pair *pairs;
    size_t count;
    struct inode_locks locks;
    bool is_allowed; // quotas have been asked for all of it
};

static int prepare_all(const struct group *group)
{
    int result = 0;
    for (size_t i = 0; i < group->count && result == 0; i++) {
        result = operation_prepare_clone(group->volume, group->pairs[i].from);
        if (result == -ENOSPC || result == -EDQUOT) // the map is copied
            result = 0;
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    return result;
}

// Two numbers a pair, and each target once.
static int lock_all(struct group *group)
{
    uint64_t *numbers = memory_new((2 * group->count + 1) * sizeof(*numbers));
    int result = 0;
    for (size_t i = 0; i < group->count && result == 0; i++) {
        numbers[2 * i] = group->pairs[i].from;
        numbers[2 * i + 1] = group->pairs[i].to;
        result = operation_call_pages_in(group->volume, group->pairs[i].from);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    if (result == 0)
        result = inode_locks_acquire(&group->locks, group->volume, numbers, 2 * group->count);
    free(numbers);
    return result;
}

// A target that is named twice is also a source, or the target of another pair.
static int check_pairs(const struct group *group)
{
    for (size_t i = 0; i < group->count; i++) {
        if (inode_locks_uses(&group->locks, group->pairs[i].to) != 1)
            return -EINVAL;
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    return 0;
}

static bool has_credit(const struct group *group)
{
    for (size_t i = 0; i < group->count; i++) {
        if (group->pairs[i].credit.block_count > 0)
            return true;
    }
    return false;
}

static int add_net_change(struct volume *volume, const struct clone_pair *pair,
                          struct quota_charge *charge)
{
    const struct clone_credit *credit = &pair->credit;
    struct cloning c = {.is_loaded = false};
    int result = load(&c, volume, pair->from, pair->to);
    if (result != 0)
        return result;
    quota_charge_add(charge, inode_uid(&c.to), inode_gid(&c.to), inode_project(&c.to),
                     (int64_t)inode_block_count(&c.from), 0);
    if (credit->block_count > 0)
        quota_charge_add(charge, credit->uid, credit->gid, credit->project,
                         -(int64_t)credit->block_count, 0);
    unload(&c);
    return 0;
}

// A group with more owners than one charge holds is judged clone by clone, without its credits.
static int ask_for_net_change(struct group *group)
{
    struct quota *quota = group->volume->quota;
    struct quota_charge charge = {.count = 0};
    int result = has_credit(group) ? quota_charge_begin(quota, &charge) : 0;
    if (result != 0 || !charge.is_counting)
        return result;
    quota_charge_end(quota, &charge);
    struct quota_charge net = {.is_counting = true};
    for (size_t i = 0; i < group->count && result == 0; i++) {
        if (net.count + 2 * QUOTA_KIND_COUNT > QUOTA_CHARGE_OWNERS_MAX)
            return 0;
        result = add_net_change(group->volume, &group->pairs[i], &net);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    if (result == 0)
        result = quota_take(quota, &net);
    group->is_allowed = result == 0;
    return result;
}

// The locks keep writers out, so the inodes need not stay loaded: each would pin a cache block.
static int stop_pair(struct volume *volume, const struct clone_pair *pair)
{
    struct cloning c = {.is_loaded = false};
    int result = load(&c, volume, pair->from, pair->to);
    if (result == 0)
        result = check_target(&c);
    if (result == 0)
        result = stop_writes(&c);
    unload(&c);
    return result;
}

// When it returns nobody writes to any of them: the moment.
static int stop_all(struct group *group)
{
    int result = 0;
    for (size_t i = 0; i < group->count && result == 0; i++) {
        result = stop_pair(group->volume, &group->pairs[i]);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    return result;
}

static int take_times(struct transaction *t, void *context)
{
    struct cloning *c = context;
    struct attributes source;
    operation_fill_attributes(&c->from, &source);
    transaction_change_inode(t, &c->to);
    inode_set_time(&c->to, INODE_ACCESSED, source.stat.st_atim);
    inode_set_time(&c->to, INODE_MODIFIED, source.stat.st_mtim);
    inode_set_time(&c->to, INODE_CHANGED, t->now);
    return 0;
}

static int copy_times(struct cloning *c)
{
    struct transaction t;
    transaction_init(&t, c->to.volume, c->to.number);
    transaction_add_credits(&t, 1);
    return transaction_run(&t, take_times, c);
}

static int clone_pair(const struct group *group, const struct clone_pair *pair, bool *shares_map)
{
    struct cloning c = {.is_allowed = group->is_allowed};
    int result = load(&c, group->volume, pair->from, pair->to);
    if (result == 0)
        result = clone_loaded(&c);
    if (result == 0 && pair->keeps_times)
        result = copy_times(&c);
    *shares_map = c.shares_map;
    unload(&c);
    return result;
}

// Whose clone is done may be written again. A target that shares a map stays locked until the
// nodes are in place, and no replay can write them any more (rule 91).
static int clone_all(struct group *group)
{
    bool needs_checkpoint = false;
    int result = 0;
    for (size_t i = 0; i < group->count && result == 0; i++) {
        bool shares_map;
        result = clone_pair(group, &group->pairs[i], &shares_map);
        needs_checkpoint |= shares_map && !SABOTAGE(map_skip_checkpoint);
        inode_locks_drop(&group->locks, group->pairs[i].from);
        if (!shares_map)
            inode_locks_drop(&group->locks, group->pairs[i].to);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    int written = needs_checkpoint ? journal_checkpoint(group->volume->journal) : 0;
    if (written != 0)
        volume_fail(group->volume, written, "cloning a file");
    return result != 0 ? result : written;
}

// Snapshots may follow each other more quickly than the timer returns what they keep.
static void tidy_sources(const struct group *group)
{
    for (size_t i = 0; i < group->count; i++) {
        const struct open_inode *open = open_inode_find(group->volume, group->pairs[i].from);
        if (open != NULL && open->has_aside)
            past_blocks_start(group->volume, open->number);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
}

int operation_clone_group(struct volume *volume, const struct clone_pair *pairs, size_t count)
{
    struct group group = {.volume = volume, .pairs = pairs, .count = count};
    if (SABOTAGE(clone_one_by_one) && count > 1) {
        int first = operation_clone_group(volume, pairs, 1);
        environment_sleep(volume->environment, 10000000); // as between two requests
        return first != 0 ? first : operation_clone_group(volume, pairs + 1, count - 1);
    }
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = enable_clones(volume);
    if (result == 0)
        result = prepare_all(&group);
    if (result == 0)
        result = lock_all(&group);
    if (result != 0)
        return result;
    result = check_pairs(&group);
    if (result == 0)
        result = ask_for_net_change(&group);
    if (result == 0)
        result = stop_all(&group);
    if (result == 0)
        result = clone_all(&group);
    inode_locks_release(&group.locks);
    tidy_sources(&group);
    return result;
}

int operation_clone(struct volume *volume, uint64_t from, struct open_file *to)
{
    struct clone_pair pair = {.from = from, .to = to->inode->number};
    return operation_clone_group(volume, &pair, 1);
}

// --- a range -------------------------------------------------------------------------------------

struct range {
    uint64_t from_offset, to_offset;
    uint64_t length; // in the end what was cloned
};

// As much of the range as can be given block by block: up to the end of the source, if the target
// ends there, too; else whole blocks. Where the target has data they are overwritten as a write
// does it, so that a crash leaves the old ones or the new.
static int fit_range(struct cloning *c, struct range *range)
{
    uint64_t size = inode_size(&c->from), to_size = inode_size(&c->to), data;
    uint64_t left = size > range->from_offset ? size - range->from_offset : 0;
    bool reaches_end = left <= range->length;
    if (reaches_end)
        range->length = left;
    if (!reaches_end || range->to_offset + range->length < to_size)
        range->length -= range->length % BLOCK_BYTES;
    uint64_t first = range->to_offset / BLOCK_BYTES;
    uint64_t end = first + (range->length + BLOCK_BYTES - 1) / BLOCK_BYTES;
    int result = extent_map_seek_data(&c->to, first, end, &data);
    if (result == 0)
        range->length = (data - first) * BLOCK_BYTES;
    return result == -ENXIO ? 0 : result;
}

static int clone_fitted(struct cloning *c, const struct range *range)
{
    uint64_t end = range->to_offset + range->length;
    uint64_t block_count = (range->length + BLOCK_BYTES - 1) / BLOCK_BYTES;
    bool zeroed = false;
    struct file_clone clone = {
        .from = &c->from,
        .to = &c->to,
        .from_block = range->from_offset / BLOCK_BYTES,
        .to_block = range->to_offset / BLOCK_BYTES,
        .block_count = block_count,
        .size = end,
    };
    int result = 0;
    if (inode_size(&c->to) < range->to_offset)
        result = file_size_zero_tail(&c->to, c->to_open, inode_size(&c->to), &zeroed);
    if (result == 0)
        result = file_blocks_remove(&c->to, clone.to_block, block_count); // never written
    if (result == 0)
        result = file_clone_blocks(&clone);
    if (result == 0 && end > inode_size(&c->to))
        result = file_size_set(&c->to, c->to_open, end);
    return result;
}

static int clone_range_loaded(struct cloning *c, struct range *range)
{
    int result = check_target(c);
    if (result == 0)
        result = stop_writes(c);
    if (result == 0)
        result = flush(c);
    if (result == 0)
        result = file_is_inline(&c->from);
    if (result == 0)
        result = file_is_inline(&c->to);
    if (result == 1) { // a small one is copied
        range->length = 0;
        return 0;
    }
    if (result == 0)
        result = fit_range(c, range);
    if (result != 0 || range->length == 0)
        return result;
    return clone_fitted(c, range);
}

static int clone_range(struct volume *volume, uint64_t from, uint64_t to, struct range *range)
{
    struct cloning c = {.is_loaded = false};
    struct inode_locks locks;
    int result = operation_call_pages_in(volume, from);
    if (result == 0)
        result = inode_locks_acquire(&locks, volume, (uint64_t[]){from, to}, 2);
    if (result != 0)
        return result;
    result = load(&c, volume, from, to);
    if (result == 0)
        result = clone_range_loaded(&c, range);
    unload(&c);
    inode_locks_release(&locks);
    return result;
}

ssize_t operation_clone_range(struct volume *volume, struct open_file *from, uint64_t from_offset,
                              struct open_file *to, uint64_t to_offset, uint64_t length)
{
    struct range range = {from_offset, to_offset, length};
    uint64_t from_number = from->inode->number, to_number = to->inode->number;
    if (from_number == to_number || (from_offset | to_offset) % BLOCK_BYTES != 0)
        return 0;
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = enable_clones(volume);
    if (result == 0)
        result = clone_range(volume, from_number, to_number, &range);
    if (result == 0 && range.length > 0)
        result = page_loans_written(&to->inode->pages, volume->locks, to_number, to_offset,
                                    range.length);
    return result != 0 ? result : (ssize_t)range.length;
}
