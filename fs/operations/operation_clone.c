// SPDX-License-Identifier: Apache-2.0
// Clones: a file that has the blocks of another one, as of one moment (docs/internals/clones.md).
//
//   LOCK_INODE EX of both ─► lanes of the first are drained ─► first writes in its map: the moment
//     ─► its map is shared, or copied step by step ─► the first is written again, by copy on write
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_usage.h"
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
#include "fs/maps/work_slice.h"
#include "fs/operations/clone_group.h"
#include "fs/operations/operation_private.h"
#include "fs/quota/quota.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"
#include "fs/walks/file_clone.h"
#include "fs/walks/map_clone.h"
#include "journal/journal.h"

// Two files; LOCK_INODE of both is held EXCLUSIVE.
struct cloning {
    struct open_inode *from_open, *to_open; // NULL: this node has not opened it
    struct inode from, to;
    bool is_loaded;
    bool shares_map;
    bool is_allowed;          // by quotas
    struct work_slice *slice; // in which a map is copied; may be NULL
};

// Copying a map gives way to a freeze and a restart (rule 138).
struct copy_slice {
    struct work_slice slice; // first
    struct lock_set freeze;
    struct volume *volume;
    const struct inode_locks *locks; // and to whoever wants one of these; may be NULL
};

static bool must_end_copy(struct work_slice *slice)
{
    const struct copy_slice *copy = (struct copy_slice *)slice;
    return request_is_cut_short(copy->volume->scheduler) ||
           (copy->locks != NULL && inode_locks_are_wanted(copy->locks));
}

static struct work_slice *copy_slice_init(struct copy_slice *copy, struct volume *volume,
                                          const struct inode_locks *locks)
{
    *copy = (struct copy_slice){{.locks = &copy->freeze, .must_end = must_end_copy},
                                work_slice_freeze_lock(volume),
                                volume,
                                locks};
    return &copy->slice;
}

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

// With LOCK_SHARED it only looks. `*node`: the one that a clone would share, or 0.
static int prepare_some(struct volume *volume, uint64_t number, enum lock_mode mode, bool *has_more,
                        uint64_t *node)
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
    if (result == 0)
        result = map_clone_find_node(&inode, node);
    if (inode_has_map_tree(&inode)) // its guest gets the locks back at once
        coroutine_enter_background(volume->scheduler);
    live_inode_release(&inode, &set);
    return result;
}

// Otherwise the guest would wait with the clone for that group's lock (rule 137). An error is left
// for the clone to meet.
static void fetch_count(struct volume *volume, uint64_t node)
{
    uint64_t shared;
    if (node == 0 || freeze_enter(volume->freeze) != 0)
        return;
    allocator_count_shared(volume, node, 1, &shared);
    freeze_leave(volume->freeze);
}

int operation_prepare_clone(struct volume *volume, uint64_t inode)
{
    bool has_more = false;
    uint64_t node = 0;
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = prepare_some(volume, inode, LOCK_SHARED, &has_more, &node);
    if (result != 0 || (has_more && volume->upcalls->volume_allow_shared_maps(volume) != 0))
        return result;
    while (result == 0 && has_more) {
        result = request_is_cut_short(volume->scheduler)
                     ? -EINTR
                     : prepare_some(volume, inode, LOCK_EXCLUSIVE, &has_more, &node);
        coroutine_pause(volume->scheduler);
    }
    if (result == 0)
        fetch_count(volume, node);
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
        .slice = map_clone_is_large(&c->from) ? c->slice : NULL,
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
    if (result != 0 && result != -ERESTART)
        file_size_set(&c->to, c->to_open, 0); // what it got so far goes again
    return result;
}

// --- several at one moment ----------------------------------------------------------------------

struct group {
    struct volume *volume;
    const struct clone_pair *pairs;
    size_t count;
    struct clone_chooser *chooser; // sets the two above; may be NULL
    struct inode_locks locks;
    bool is_allowed; // quotas have been asked for all of it
    bool gives_way;
    bool needs_checkpoint;
    bool *is_begun; // for each pair; NULL: none is
};

// A copy that has given way begins again, for a new moment. So that it ends in spite of frequent
// freezes, it does that only a few times.
enum { ATTEMPTS_MAX = 4 };
// How often a large group looks for files that writers are waiting for, and after how many pairs at
// the earliest.
enum { SEARCHES_MAX = 32, SEARCH_PAIRS_MIN = 64 };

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

// Two numbers a pair.
static uint64_t *list_numbers(const struct group *group)
{
    uint64_t *numbers = memory_new((2 * group->count + 1) * sizeof(*numbers));
    for (size_t i = 0; i < group->count; i++) {
        numbers[2 * i] = group->pairs[i].from;
        numbers[2 * i + 1] = group->pairs[i].to;
    }
    return numbers;
}

static int lock_named(struct group *group)
{
    CLEANUP_FREE uint64_t *numbers = list_numbers(group);
    int result = prepare_all(group);
    for (size_t i = 0; i < group->count && result == 0; i++) {
        result = operation_call_pages_in(group->volume, group->pairs[i].from);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    return result != 0
               ? result
               : inode_locks_acquire(&group->locks, group->volume, numbers, 2 * group->count);
}

static int lock_chosen(struct group *group)
{
    int result = group->chooser->choose(group->chooser, &group->locks);
    if (result == 0) {
        group->pairs = group->chooser->pairs;
        group->count = group->chooser->count;
    }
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

static bool is_other_target(const struct clone_pair *pair, const struct inode *to)
{
    return pair->to_generation != 0 && pair->to_generation != inode_generation(to);
}

// The locks keep writers out, so the inodes need not stay loaded: each would pin a cache block.
static int stop_pair(struct volume *volume, const struct clone_pair *pair)
{
    struct cloning c = {.is_loaded = false};
    int result = load(&c, volume, pair->from, pair->to);
    if (result == 0)
        result = is_other_target(pair, &c.to) ? -ESTALE : check_target(&c);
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

// Only a file that is open here can be written in spite of its lock. The others are checked when
// their turn comes, so that the directories are not held for that.
static int stop_chosen(struct group *group)
{
    CLEANUP_FREE uint64_t *numbers = list_numbers(group);
    for (size_t i = 0; i < group->count; i++) {
        open_inode_drain(open_inode_find(group->volume, group->pairs[i].from));
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    inode_locks_keep(&group->locks, numbers, 2 * group->count);
    return check_pairs(group);
}

static int stop_named(struct group *group)
{
    int result = check_pairs(group);
    if (result == 0)
        result = ask_for_net_change(group);
    return result != 0 ? result : stop_all(group);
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

static int clone_pair(const struct group *group, size_t index, bool *shares_map)
{
    const struct clone_pair *pair = &group->pairs[index];
    struct copy_slice slice;
    struct cloning c = {
        .is_allowed = group->is_allowed,
        .slice = group->gives_way ? copy_slice_init(&slice, group->volume, NULL) : NULL,
    };
    int result = group->chooser != NULL ? stop_pair(group->volume, pair) : 0;
    if (result == 0)
        result = load(&c, group->volume, pair->from, pair->to);
    if (result == 0)
        result = clone_loaded(&c);
    if (result == 0 && group->chooser != NULL)
        result = group->chooser->describe(group->chooser, index, &c.from);
    if (result == 0 && pair->keeps_times)
        result = copy_times(&c);
    *shares_map = c.shares_map;
    unload(&c);
    return result;
}

// A target that shares a map stays locked until the nodes are in place, and no replay can write
// them any more (rule 91).
static int put_nodes_in_place(struct volume *volume)
{
    int result = SABOTAGE(map_skip_checkpoint) ? 0 : journal_checkpoint(volume->journal);
    if (result != 0)
        volume_fail(volume, result, "cloning a file");
    return result;
}

// Whose clone is done may be written again. A target that has shared a map may not be able to do
// so a second time, so the group does not give way after that.
static int clone_and_release(struct group *group, size_t index)
{
    bool shares_map;
    int result = clone_pair(group, index, &shares_map);
    group->needs_checkpoint |= shares_map;
    group->gives_way &= !shares_map;
    group->is_begun[index] = true;
    inode_locks_drop(&group->locks, group->pairs[index].from);
    if (!shares_map)
        inode_locks_drop(&group->locks, group->pairs[index].to);
    return result;
}

static int clone_wanted(struct group *group, size_t first)
{
    int result = 0;
    for (size_t i = first; i < group->count && result == 0; i++) {
        if (!group->is_begun[i] && inode_locks_is_wanted(&group->locks, group->pairs[i].from))
            result = clone_and_release(group, i);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    return result;
}

// Files that a writer is waiting for go first.
static int clone_all(struct group *group)
{
    size_t between_searches = MAX(group->count / SEARCHES_MAX, (size_t)SEARCH_PAIRS_MIN);
    int result = 0;
    group->is_begun = memory_new(group->count + 1);
    for (size_t i = 0; i < group->count && result == 0; i++) {
        if (group->count > between_searches && i % between_searches == 0)
            result = clone_wanted(group, i);
        if (result == 0 && !group->is_begun[i])
            result = clone_and_release(group, i);
        coroutine_pause_in_loop(group->volume->scheduler, i);
    }
    int written = group->needs_checkpoint ? put_nodes_in_place(group->volume) : 0;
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

static int clone_at_one_moment(struct group *group)
{
    int result = group->chooser != NULL ? lock_chosen(group) : lock_named(group);
    if (result != 0)
        return result;
    result = group->chooser != NULL ? stop_chosen(group) : stop_named(group);
    if (result == 0)
        result = clone_all(group);
    inode_locks_release(&group->locks);
    tidy_sources(group);
    return result;
}

// 0, -ERESTART or an error.
static int empty_some(struct volume *volume, const struct clone_pair *pair)
{
    uint64_t number = pair->to;
    struct copy_slice slice;
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    struct open_inode *open = open_inode_find(volume, number);
    open_inode_drain(open);
    result = is_other_target(pair, &inode)          ? -ESTALE
             : open_inode_is_shut_out(open, &inode) ? -EBUSY
                                                    : open_inode_flush(open, &inode);
    inode.slice = copy_slice_init(&slice, volume, NULL);
    if (result == 0)
        result = file_blocks_remove(&inode, 0, EXTENT_FILE_BLOCKS);
    inode.slice = NULL;
    if (result == 0)
        result = file_size_set(&inode, open, 0);
    live_inode_release(&inode, &set);
    return result;
}

// Without the sources' locks, so that their guests do not wait for it.
static int empty_targets(const struct group *group)
{
    for (size_t i = 0; i < group->count;) {
        if (request_is_cut_short(group->volume->scheduler))
            return -EINTR;
        int result = group->is_begun[i] ? empty_some(group->volume, &group->pairs[i]) : 0;
        if (result != 0 && result != -ERESTART)
            return result;
        i += result == 0;
        coroutine_pause(group->volume->scheduler);
    }
    return 0;
}

static int clone_group(const struct group *fresh)
{
    int result = transaction_check_writable(fresh->volume);
    if (result == 0)
        result = enable_clones(fresh->volume);
    for (unsigned attempt = 1; result == 0; attempt++) {
        struct group group = *fresh;
        group.gives_way = attempt < ATTEMPTS_MAX && !SABOTAGE(long_clone_whole);
        result = clone_at_one_moment(&group);
        bool has_given_way = result == -ERESTART;
        if (has_given_way && group.is_begun != NULL)
            result = empty_targets(&group);
        free(group.is_begun);
        if (!has_given_way)
            break;
    }
    return result;
}

int operation_clone_group(struct volume *volume, const struct clone_pair *pairs, size_t count)
{
    if (SABOTAGE(clone_one_by_one) && count > 1) {
        int first = operation_clone_group(volume, pairs, 1);
        environment_sleep(volume->environment, 10000000); // as between two requests
        return first != 0 ? first : operation_clone_group(volume, pairs + 1, count - 1);
    }
    return clone_group(&(struct group){.volume = volume, .pairs = pairs, .count = count});
}

int operation_clone_chosen(struct volume *volume, struct clone_chooser *chooser)
{
    return clone_group(&(struct group){.volume = volume, .chooser = chooser});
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

static int clone_fitted(struct cloning *c, struct range *range)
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
        .slice = c->slice,
    };
    int result = 0;
    if (inode_size(&c->to) < range->to_offset)
        result = file_size_zero_tail(&c->to, c->to_open, inode_size(&c->to), &zeroed);
    if (result == 0)
        result = file_blocks_remove(&c->to, clone.to_block, block_count); // never written
    if (result == 0)
        result = file_clone_blocks(&clone);
    if (result == -ERESTART) {
        range->length = clone.block_count * BLOCK_BYTES;
        return 0;
    }
    if (result == 0 && end > inode_size(&c->to))
        result = file_size_set(&c->to, c->to_open, end);
    return result;
}

static bool is_whole_file(const struct range *range, uint64_t size)
{
    return range->from_offset == 0 && range->to_offset == 0 && range->length >= size;
}

// The map has the size, and file_size_set the times.
static int share_whole_file(struct cloning *c)
{
    int result = file_blocks_remove(&c->to, 0, EXTENT_FILE_BLOCKS); // never written
    if (result == 0)
        result = map_clone(&c->from, &c->to, false);
    c->shares_map = result == 0;
    return result != 0 ? result : file_size_set(&c->to, c->to_open, inode_size(&c->from));
}

static int prepare_if_whole_file(struct volume *volume, uint64_t from, const struct range *range)
{
    struct inode inode;
    LOCK_SET(set);
    if (!is_whole_file(range, 0))
        return 0;
    int result = live_inode_acquire(&inode, &set, volume, from, LOCK_SHARED);
    if (result != 0)
        return result;
    bool is_whole = is_whole_file(range, open_inode_size(open_inode_find(volume, from), &inode));
    live_inode_release(&inode, &set);
    result = is_whole ? operation_prepare_clone(volume, from) : 0;
    return result == -ENOSPC || result == -EDQUOT ? 0 : result; // the map is copied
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
    bool may_share = is_whole_file(range, inode_size(&c->from)) && inode_size(&c->to) == 0 &&
                     map_clone_is_possible(c->from_open, &c->from, &c->to);
    return may_share ? share_whole_file(c) : clone_fitted(c, range);
}

static int clone_range(struct volume *volume, uint64_t from, uint64_t to, struct range *range)
{
    struct inode_locks locks = {};
    struct copy_slice slice;
    struct cloning c = {
        .slice = SABOTAGE(long_range_whole) ? NULL : copy_slice_init(&slice, volume, &locks)};
    int result = prepare_if_whole_file(volume, from, range);
    if (result == 0)
        result = operation_call_pages_in(volume, from);
    if (result == 0)
        result = inode_locks_acquire(&locks, volume, (uint64_t[]){from, to}, 2);
    if (result != 0)
        return result;
    result = load(&c, volume, from, to);
    if (result == 0)
        result = clone_range_loaded(&c, range);
    unload(&c);
    inode_locks_drop(&locks, from);
    int written = c.shares_map ? put_nodes_in_place(volume) : 0;
    inode_locks_release(&locks);
    return result != 0 ? result : written;
}

ssize_t operation_clone_range(struct volume *volume, struct open_file *from, uint64_t from_offset,
                              struct open_file *to, uint64_t to_offset, uint64_t length)
{
    struct range range = {from_offset, to_offset, length};
    uint64_t from_number = from->inode->number, to_number = to->inode->number;
    if (from_number == to_number || (from_offset | to_offset) % BLOCK_BYTES != 0)
        return 0;
    int result =
        request_is_cut_short(volume->scheduler) ? -EINTR : transaction_check_writable(volume);
    if (result == 0)
        result = enable_clones(volume);
    if (result == 0)
        result = clone_range(volume, from_number, to_number, &range);
    if (result == 0 && range.length > 0)
        result = page_loans_written(&to->inode->pages, volume->locks, to_number, to_offset,
                                    range.length);
    return result != 0 ? result : (ssize_t)range.length;
}
