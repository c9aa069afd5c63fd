// SPDX-License-Identifier: Apache-2.0
// A tree is cloned in four steps, of which only the third keeps writers waiting (rule 160):
//
//   survey   the tree is listed, one directory at a time: a guess of the inodes that it has
//   pool     an empty file for each of them, and some more, under temporary names in the target
//   instant  the guess and the pool are locked in order, and the tree is listed again. Inodes that
//            were not guessed are locked out of order, with a time limit. Directories are released
//            once all writes have drained, and each file once it is cloned into the pool
//   build    directories and links are made, and the pool's files get their names and attributes
//
// If such a lock is late or the pool too small, all locks are released and the survey begins again.
#include "fs/operations/tree/tree_clone.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/path_owners.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "fs/locks/inode_locks.h"
#include "fs/operations/operation_private.h"
#include "fs/operations/tree/tree_record.h"
#include "fs/structures/xattr.h"
#include "fs/volume/volume.h"

enum {
    ATTEMPTS_MAX = 24,
    ATTEMPTS_FOR_EACH_PATIENCE = 6, // so a lock is waited for 50 ms at first, and 400 ms at last
    SPARE_SHARE = 32,               // of the files, at the first attempt
    SPARE_FILES_MIN = 32,           // at the second
    FETCHED_AT_ONCE = 64,
};

struct cloning {
    struct clone_chooser chooser; // first
    struct volume *volume;
    const struct tree_clone_request *request;
    struct tree_inode from, to;
    struct tree_record record;
    struct tree_inode *pool;
    size_t pool_count, spare_count;
    uint64_t pool_prefix; // of its names: random, so that the tree has none of them
    // The extras, and then the files: pair `extra_count + i` is from entry `files[i]` to `pool[i]`.
    struct clone_pair *pairs;
    uint32_t *files;
    size_t file_count;
    struct live_inodes_meant *meant; // of the running step
};

static const struct credentials root = {};

// --- steps ---------------------------------------------------------------------------------------

typedef int step_function(struct cloning *c, size_t index);

// A number whose lock is not held may belong to another file by now.
static void mean(struct cloning *c, struct tree_inode one, struct tree_inode other)
{
    c->meant->of[0] = (struct live_inode_meant){one.number, one.generation};
    c->meant->of[1] = (struct live_inode_meant){other.number, other.generation};
    c->meant->count = 2;
}

// One operation or a few, with no lock held. It is repeated if it lacks space that is being freed.
static int run_step(struct cloning *c, step_function *step, size_t index)
{
    struct scheduler *scheduler = c->volume->scheduler;
    const struct live_inodes_meant *outer = coroutine_local(scheduler);
    struct live_inodes_meant meant = {.generation_mask = UINT64_MAX,
                                      .progress = request_progress(scheduler)};
    struct reclaim reclaim = operation_reclaim_begin(c->volume);
    int result;
    coroutine_pause(scheduler);
    do {
        if (request_is_cut_short(scheduler))
            return -EINTR;
        c->meant = &meant;
        live_inode_mean(scheduler, &meant);
        result = step(c, index);
        live_inode_mean(scheduler, outer);
        c->meant = NULL;
    } while ((result == -ENOSPC || result == -EDQUOT) &&
             operation_reclaim_some(c->volume, &reclaim));
    return result;
}

// `*end` may grow meanwhile.
static int run_steps(struct cloning *c, step_function *step, size_t first, const size_t *end)
{
    int result = 0;
    for (size_t i = first; i < *end && result == 0; i++)
        result = run_step(c, step, i);
    return result;
}

static struct tree_inode identify(const struct attributes *attributes)
{
    return (struct tree_inode){attributes->inode, attributes->generation};
}

// --- survey --------------------------------------------------------------------------------------

static int survey_directory(struct cloning *c, size_t index)
{
    struct tree_entry entry = c->record.entries[index];
    struct inode directory;
    LOCK_SET(set);
    if (!S_ISDIR(entry.mode))
        return 0;
    mean(c, entry.source, entry.source);
    int result =
        operation_acquire_directory(&directory, &set, c->volume, entry.source.number, LOCK_SHARED);
    if (result != 0)
        return index > 0 && (result == -ENOENT || result == -ESTALE) ? 0 : result;
    result = tree_record_list(&c->record, index, &directory);
    live_inode_release(&directory, &set);
    return result;
}

static int survey(struct cloning *c)
{
    tree_record_begin(&c->record, c->from);
    return run_steps(c, survey_directory, 0, &c->record.count);
}

// The locks of a large tree come to this node while nothing waits for them.
static void fetch_locks(struct cloning *c, size_t first)
{
    struct lock_name names[FETCHED_AT_ONCE];
    size_t count = MIN(c->record.count - first, (size_t)FETCHED_AT_ONCE);
    for (size_t i = 0; i < count; i++)
        names[i] = lock_name_inode(c->record.entries[first + i].source.number);
    cluster_lock_prefetch(c->volume->locks, names, count, LOCK_EXCLUSIVE, 0);
}

static int prepare_file(struct cloning *c, size_t index)
{
    const struct tree_entry *entry = &c->record.entries[index];
    if (c->record.count > FETCHED_AT_ONCE && index % FETCHED_AT_ONCE == 0)
        fetch_locks(c, index);
    if (!S_ISREG(entry->mode))
        return 0;
    mean(c, entry->source, entry->source);
    int result = operation_prepare_clone(c->volume, entry->source.number);
    return result == -ESTALE || result == -ENOSPC || result == -EDQUOT ? 0 : result;
}

// --- pool ----------------------------------------------------------------------------------------

struct pool_name {
    char bytes[48];
};

static struct pool_name pool_name(const struct cloning *c, size_t index)
{
    struct pool_name name;
    snprintf(name.bytes, sizeof(name.bytes), ".%" PRIx64 "-%zx", c->pool_prefix, index);
    return name;
}

static int add_to_pool(struct cloning *c, size_t index)
{
    struct attributes made;
    mean(c, c->to, c->to);
    int result = operation_create(c->volume, c->to.number, pool_name(c, index).bytes,
                                  S_IFREG | 0600, 0, &root, -1, &made, NULL);
    if (result == 0)
        c->pool[c->pool_count++] = identify(&made);
    return result;
}

// Spares are left out where they do not fit.
static int fill_pool(struct cloning *c)
{
    size_t needed = 0;
    for (size_t i = 0; i < c->record.count; i++)
        needed += S_ISREG(c->record.entries[i].mode);
    size_t wanted = MAX(needed + needed / SPARE_SHARE + c->spare_count, c->pool_count);
    c->pool = memory_resize(c->pool, wanted + 1, sizeof(*c->pool));
    int result = run_steps(c, add_to_pool, c->pool_count, &wanted);
    return (result == -ENOSPC || result == -EDQUOT) && c->pool_count >= needed ? 0 : result;
}

// --- the instant ---------------------------------------------------------------------------------

// Releases all, and waits for the first one that was not granted. PLAN_CHANGED once it has come.
static int wait_for_late(struct cloning *c, struct inode_locks *locks)
{
    const struct inode_lock *late = locks->locks;
    while (late->lock != NULL)
        late++;
    uint64_t number = late->number;
    inode_locks_release(locks);
    int result = inode_locks_acquire(locks, c->volume, &number, 1);
    if (result != 0)
        return result;
    inode_locks_release(locks);
    return PLAN_CHANGED;
}

// A guest's disk is not kept locked for a stalled node (rule 137). Nothing is held unless it is 0.
static int try_guess(struct cloning *c, struct inode_locks *locks, unsigned patience)
{
    const struct tree_clone_request *request = c->request;
    size_t count = 0, capacity = c->record.count + 2 * request->extra_count + c->pool_count;
    CLEANUP_FREE uint64_t *numbers = memory_resize(NULL, capacity, sizeof(*numbers));
    int result = 0;
    for (size_t i = 0; i < c->record.count; i++)
        numbers[count++] = c->record.entries[i].source.number;
    for (size_t i = 0; i < request->extra_count; i++) {
        numbers[count++] = request->extras[i].from;
        numbers[count++] = request->extras[i].to;
    }
    for (size_t i = 0; i < count && result == 0; i++) {
        result = operation_call_pages_in(c->volume, numbers[i]);
        coroutine_pause_in_loop(c->volume->scheduler, i);
    }
    for (size_t i = 0; i < c->pool_count; i++)
        numbers[count++] = c->pool[i].number;
    if (result == 0)
        result = inode_locks_acquire(locks, c->volume, numbers, 0);
    if (result != 0)
        return result;
    result = inode_locks_add(locks, numbers, count, patience);
    if (result == -EINPROGRESS)
        return wait_for_late(c, locks);
    if (result != 0)
        inode_locks_release(locks);
    return result;
}

// A late lock has come by the next try, so its holder was only slow, and gets more time.
static int lock_guess(struct cloning *c, struct inode_locks *locks)
{
    int result = PLAN_CHANGED;
    for (unsigned level = LOCK_PATIENCE_BRIEF; result == PLAN_CHANGED; level++)
        result = try_guess(c, locks, level);
    return result;
}

// Those from `first` on. Their holders may be waiting for a directory that is locked here.
static int lock_newcomers(struct cloning *c, struct inode_locks *locks, size_t first,
                          unsigned patience)
{
    CLEANUP_FREE uint64_t *numbers = memory_resize(NULL, c->record.count - first, sizeof(*numbers));
    size_t count = 0;
    for (size_t i = first; i < c->record.count; i++) {
        uint64_t number = c->record.entries[i].source.number;
        if (inode_locks_uses(locks, number) == 0)
            numbers[count++] = number;
        coroutine_pause_in_loop(c->volume->scheduler, i);
    }
    int result = inode_locks_add(locks, numbers, count, patience);
    return result == -EINPROGRESS ? PLAN_CHANGED : result;
}

// Regular files are described when they are cloned.
static int read_entry(struct cloning *c, size_t index)
{
    const struct tree_entry *entry = &c->record.entries[index];
    struct inode inode;
    if (S_ISREG(entry->mode))
        return 0;
    int result = live_inode_load(&inode, c->volume, entry->source.number);
    if (result != 0)
        return result;
    if (index == 0 && inode_generation(&inode) != c->from.generation)
        result = -ESTALE;
    if (result == 0)
        result = tree_record_describe(&c->record, index, &inode);
    if (result == 0 && inode_is_directory(&inode))
        result = tree_record_list(&c->record, index, &inode);
    inode_unload(&inode);
    return result;
}

static int read_tree(struct cloning *c, struct inode_locks *locks, unsigned patience)
{
    int result = 0;
    tree_record_begin(&c->record, c->from);
    for (size_t i = 0; i < c->record.count && result == 0; i++) {
        if (inode_locks_uses(locks, c->record.entries[i].source.number) == 0)
            result = lock_newcomers(c, locks, i, patience);
        if (result == 0)
            result = read_entry(c, i);
        coroutine_pause_in_loop(c->volume->scheduler, i);
    }
    return result;
}

// As separate files, the names would each count against a tenant's quota.
static void find_links(struct cloning *c, const struct inode_locks *locks)
{
    CLEANUP_FREE uint32_t *firsts = memory_new(locks->count * sizeof(*firsts));
    for (size_t i = 1; i < c->record.count; i++) {
        struct tree_entry *entry = &c->record.entries[i];
        uint32_t *first = &firsts[inode_locks_index(locks, entry->source.number)];
        if (*first == 0)
            *first = (uint32_t)i;
        entry->first = *first;
        coroutine_pause_in_loop(c->volume->scheduler, i);
    }
}

static int make_pairs(struct cloning *c)
{
    size_t extra_count = c->request->extra_count;
    c->files = memory_resize(c->files, c->record.count, sizeof(*c->files));
    c->file_count = 0;
    for (uint32_t i = 0; i < c->record.count; i++) {
        if (S_ISREG(c->record.entries[i].mode) && c->record.entries[i].first == i)
            c->files[c->file_count++] = i;
    }
    if (c->file_count > c->pool_count) {
        c->spare_count += 2 * (c->file_count - c->pool_count);
        return PLAN_CHANGED;
    }
    c->pairs = memory_resize(c->pairs, extra_count + c->file_count + 1, sizeof(*c->pairs));
    for (size_t i = 0; i < extra_count; i++)
        c->pairs[i] = c->request->extras[i];
    for (size_t i = 0; i < c->file_count; i++) {
        struct tree_entry *entry = &c->record.entries[c->files[i]];
        entry->copy = c->pool[i];
        c->pairs[extra_count + i] = (struct clone_pair){.from = entry->source.number,
                                                        .to = entry->copy.number,
                                                        .to_generation = entry->copy.generation};
    }
    c->chooser.pairs = c->pairs;
    c->chooser.count = extra_count + c->file_count;
    return 0;
}

static int try_instant(struct cloning *c, struct inode_locks *locks, unsigned patience)
{
    int result = lock_guess(c, locks);
    if (result != 0)
        return result;
    result = read_tree(c, locks, patience);
    if (result == 0 && c->request->is_verbatim)
        find_links(c, locks);
    if (result == 0)
        result = make_pairs(c);
    if (result != 0)
        inode_locks_release(locks);
    return result;
}

// A survey is out of date by the time that a large pool has been filled for it.
static int prepare(struct cloning *c, bool is_first)
{
    size_t pool_count = c->pool_count;
    int result = survey(c);
    if (result == 0)
        result = fill_pool(c);
    if (result == 0 && is_first)
        result = run_steps(c, prepare_file, 0, &c->record.count);
    if (result == 0 && c->pool_count > pool_count + FETCHED_AT_ONCE)
        result = survey(c);
    return result != 0 ? result : fill_pool(c);
}

static int choose(struct clone_chooser *chooser, struct inode_locks *locks)
{
    struct cloning *c = (struct cloning *)chooser;
    for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        int result = prepare(c, attempt == 0);
        if (result == 0)
            result = try_instant(c, locks, 1 + attempt / ATTEMPTS_FOR_EACH_PATIENCE);
        if (result != PLAN_CHANGED)
            return result;
        c->spare_count = MAX(c->spare_count, (size_t)SPARE_FILES_MIN);
    }
    return -EAGAIN;
}

// The check of path_beneath_open. The directory's owner is that of the instant, and the file has
// been locked since.
static int check_hard_link(const struct cloning *c, const struct tree_entry *entry,
                           struct inode *file)
{
    struct path_owners owners = {};
    if (c->request->is_verbatim || inode_link_count(file) < 2)
        return 0;
    CLEANUP_FREE struct path_permissions *permissions = memory_new(sizeof(*permissions));
    ssize_t acl_bytes = xattr_get(file, PATH_ACL_NAME, permissions->acl, PATH_ACL_BYTES_MAX);
    permissions->uid = entry->uid;
    permissions->gid = entry->gid;
    permissions->mode = entry->mode;
    permissions->acl_bytes = acl_bytes == -ENODATA || acl_bytes == -EOPNOTSUPP ? 0 : acl_bytes;
    path_owners_add(&owners, c->record.entries[entry->parent].uid);
    return path_owners_may_open(&owners, permissions, false) ? 0 : -EMLINK;
}

static int describe_file(struct clone_chooser *chooser, size_t pair, struct inode *from)
{
    struct cloning *c = (struct cloning *)chooser;
    if (pair < c->request->extra_count)
        return 0;
    uint32_t index = c->files[pair - c->request->extra_count];
    int result = tree_record_describe(&c->record, index, from);
    return result != 0 ? result : check_hard_link(c, &c->record.entries[index], from);
}

// --- build ---------------------------------------------------------------------------------------

static int make_entry(struct cloning *c, size_t index)
{
    struct tree_entry *entry = &c->record.entries[index];
    struct tree_inode parent = c->record.entries[entry->parent].copy;
    const char *name = c->record.bytes + entry->name;
    struct attributes made;
    int result;
    if (S_ISREG(entry->mode) || entry->first != index)
        return 0;
    mean(c, parent, parent);
    if (S_ISDIR(entry->mode))
        result = operation_make_directory(c->volume, parent.number, name, 0700, &root, &made);
    else if (S_ISLNK(entry->mode))
        result = operation_symlink(c->volume, parent.number, name, c->record.bytes + entry->target,
                                   &root, &made);
    else
        result = operation_create(c->volume, parent.number, name, (entry->mode & S_IFMT) | 0600,
                                  entry->rdev, &root, -1, &made, NULL);
    if (result == 0)
        entry->copy = identify(&made);
    return result;
}

static int place_file(struct cloning *c, size_t index)
{
    const struct tree_entry *entry = &c->record.entries[c->files[index]];
    struct tree_inode parent = c->record.entries[entry->parent].copy;
    mean(c, c->to, parent);
    return operation_rename(c->volume, c->to.number, pool_name(c, index).bytes, parent.number,
                            c->record.bytes + entry->name, RENAME_NOREPLACE);
}

static int remove_spare(struct cloning *c, size_t index)
{
    mean(c, c->to, c->to);
    return operation_unlink(c->volume, c->to.number, pool_name(c, index).bytes);
}

static int link_entry(struct cloning *c, size_t index)
{
    const struct tree_entry *entry = &c->record.entries[index];
    struct tree_inode parent = c->record.entries[entry->parent].copy;
    struct tree_inode file = c->record.entries[entry->first].copy;
    struct attributes linked;
    if (entry->first == index)
        return 0;
    mean(c, file, parent);
    return operation_link(c->volume, file.number, parent.number, c->record.bytes + entry->name,
                          &linked);
}

// Last of all, so that no entry inherits an ACL or a group, and no directory's time moves again.
static int give_attributes(struct cloning *c, size_t index)
{
    const struct tree_entry *entry = &c->record.entries[index];
    struct attributes wanted = {.stat = {.st_mode = entry->mode,
                                         .st_uid = entry->uid,
                                         .st_gid = entry->gid,
                                         .st_atim = entry->accessed,
                                         .st_mtim = entry->modified}},
                      given;
    if (entry->first != index)
        return 0;
    mean(c, entry->copy, entry->copy);
    int result =
        operation_set_attributes(c->volume, entry->copy.number, &wanted,
                                 SET_MODE | SET_UID | SET_GID | SET_ATIME | SET_MTIME, &given);
    for (size_t offset = entry->xattrs; offset < entry->xattrs_end && result == 0;) {
        struct tree_xattr xattr = tree_record_next_xattr(&c->record, &offset);
        result = operation_set_xattr(c->volume, entry->copy.number, xattr.name, xattr.value,
                                     xattr.size, 0);
    }
    return result;
}

static int build(struct cloning *c)
{
    const size_t *count = &c->record.count;
    c->record.entries[0].copy = c->to;
    int result = run_steps(c, remove_spare, c->file_count, &c->pool_count);
    if (result == 0)
        result = run_steps(c, make_entry, 1, count);
    if (result == 0)
        result = run_steps(c, place_file, 0, &c->file_count);
    if (result == 0)
        result = run_steps(c, link_entry, 1, count);
    return result != 0 ? result
                       : run_steps(c, give_attributes, c->request->is_verbatim ? 0 : 1, count);
}

// --- all of it -----------------------------------------------------------------------------------

static int find_directory(struct volume *volume, uint64_t number, struct tree_inode *found,
                          uint64_t *entry_count)
{
    struct inode directory;
    LOCK_SET(set);
    int result = operation_acquire_directory(&directory, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    *found = (struct tree_inode){number, inode_generation(&directory)};
    *entry_count = inode_size(&directory);
    live_inode_release(&directory, &set);
    return 0;
}

// A target with other entries has the remains of a request that an earlier worker began.
static int find_both(struct cloning *c)
{
    uint64_t entry_count;
    if (c->request->from == c->request->to)
        return -EINVAL;
    int result = find_directory(c->volume, c->request->from, &c->from, &entry_count);
    if (result == 0)
        result = find_directory(c->volume, c->request->to, &c->to, &entry_count);
    return result == 0 && entry_count != c->request->extra_count ? -EAGAIN : result;
}

static int clone_files(struct cloning *c)
{
    struct reclaim reclaim = operation_reclaim_begin(c->volume);
    int result;
    do {
        result = operation_clone_chosen(c->volume, &c->chooser);
    } while ((result == -ENOSPC || result == -EDQUOT) &&
             operation_reclaim_some(c->volume, &reclaim));
    return result;
}

int operation_clone_tree(struct volume *volume, const struct tree_clone_request *request)
{
    struct cloning c = {
        .chooser = {.choose = choose, .describe = describe_file},
        .volume = volume,
        .request = request,
        .record.request = request,
        .pool_prefix = environment_random_u64(volume->environment),
    };
    int result = find_both(&c);
    for (size_t i = 0; i < request->extra_count && result == 0; i++) {
        result = operation_prepare_clone(volume, request->extras[i].from);
        if (result == -ENOSPC || result == -EDQUOT) // the map is copied
            result = 0;
    }
    if (result == 0)
        result = clone_files(&c);
    if (result == 0)
        result = build(&c);
    tree_record_deinit(&c.record);
    free(c.pool);
    free(c.pairs);
    free(c.files);
    return result;
}
