// SPDX-License-Identifier: Apache-2.0
#include "fs/files/look_ahead.h"

#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "fs/cache/cache.h"
#include "fs/files/inode_table.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

enum {
    SPAN_BLOCKS = 64,           // of one read
    GAP_BLOCKS = 8,             // that are read for nothing rather than begin another one
    BATCH_INODES = SPAN_BLOCKS, // two are asked for at a time: more were no faster
};

static const uint64_t remembered_ns = 5000000000, patience_ns = 250000000;

// Inodes that stand close together, each with its lock held.
struct span {
    struct cluster_lock *locks[SPAN_BLOCKS];
    uint64_t inodes[SPAN_BLOCKS];
    size_t count;
    uint8_t *buffer; // of SPAN_BLOCKS
};

static struct cache_identity identity_of(uint64_t inode)
{
    return (struct cache_identity){
        .address = inode,
        .owner = inode,
        .type = BLOCK_TYPE_INODE,
        .lock = lock_name_inode(inode),
    };
}

static bool is_in_cache(struct volume *volume, uint64_t inode)
{
    struct cache_identity identity = identity_of(inode);
    struct cache_block *block = cache_find(volume->cache, &identity);
    if (block != NULL)
        cache_put(block);
    return block != NULL || cache_contradicts(volume->cache, &identity);
}

// --- when ----------------------------------------------------------------------------------------

static struct look_ahead_listing *find_listing(struct volume *volume, uint64_t directory)
{
    struct look_ahead_listing *listing = inode_table_listing(volume, directory);
    bool is_there = listing->directory == directory &&
                    environment_boot_ns(volume->environment) < listing->until_ns;
    return is_there ? listing : NULL;
}

void look_ahead_note_listing(struct volume *volume, uint64_t directory, uint64_t cursor)
{
    struct look_ahead_listing *listing = inode_table_listing(volume, directory);
    if (cursor == 0 || listing->directory != directory)
        *listing = (struct look_ahead_listing){.directory = directory, .cursor = cursor};
    listing->until_ns = environment_boot_ns(volume->environment) + remembered_ns;
}

void look_ahead_note_look(struct volume *volume, uint64_t directory, uint64_t inode)
{
    struct look_ahead_listing *listing = find_listing(volume, directory);
    if (listing != NULL && !is_in_cache(volume, inode))
        listing->miss_count++;
}

struct look_ahead_listing *look_ahead_take_due(struct volume *volume, uint64_t directory)
{
    struct look_ahead_listing *listing = find_listing(volume, directory);
    if (listing == NULL || listing->miss_count < LOOK_AHEAD_MISSES)
        return NULL;
    listing->miss_count = 0;
    listing->until_ns = environment_boot_ns(volume->environment) + remembered_ns;
    return listing;
}

// --- how -----------------------------------------------------------------------------------------

// The lock, held, if it is here and the block is not; else NULL.
static struct cluster_lock *hold(struct volume *volume, uint64_t inode)
{
    if (!geometry_is_data_range(&volume->geometry, inode, 1) || is_in_cache(volume, inode))
        return NULL;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(inode));
    if (cluster_lock_is_cached(lock, LOCK_SHARED) && !cluster_lock_is_going(lock) &&
        cluster_lock_acquire(lock, LOCK_SHARED, LOCK_TRY) == 0)
        return lock;
    cluster_lock_put(lock);
    return NULL;
}

// What has no name any more is not kept: nobody is about to use it.
static void take(struct volume *volume, uint64_t inode, const struct inode_disk *disk)
{
    struct cache_identity identity = identity_of(inode);
    if (le32_get(disk->link_count) > 0)
        cache_offer_unverified(volume->cache, &identity, disk);
}

static void read_span(struct volume *volume, const struct span *span)
{
    uint64_t first = span->inodes[0];
    size_t bytes = (size_t)(span->inodes[span->count - 1] - first + 1) * BLOCK_BYTES;
    uint8_t *buffer = span->buffer;
    int result =
        block_device_read(volume->device, volume->scheduler, first * BLOCK_BYTES, buffer, bytes);
    for (size_t i = 0; i < span->count && result == 0; i++)
        take(volume, span->inodes[i],
             (const void *)(buffer + (span->inodes[i] - first) * BLOCK_BYTES));
}

// A single one is read as fast by whoever looks at it.
static void end_span(struct volume *volume, struct span *span)
{
    if (span->count > 1)
        read_span(volume, span);
    for (size_t i = 0; i < span->count; i++) {
        cluster_lock_release(span->locks[i], LOCK_SHARED);
        cluster_lock_put(span->locks[i]);
    }
    span->count = 0;
}

static bool is_behind(const struct span *span, uint64_t inode)
{
    return span->count > 0 && (inode - span->inodes[0] >= SPAN_BLOCKS ||
                               inode - span->inodes[span->count - 1] > GAP_BLOCKS);
}

static void read_those_here(struct volume *volume, const uint64_t *inodes, size_t count,
                            uint8_t *buffer)
{
    struct span span = {.buffer = buffer};
    for (size_t i = 0; i < count; i++) {
        if (is_behind(&span, inodes[i]))
            end_span(volume, &span);
        struct cluster_lock *lock = hold(volume, inodes[i]);
        if (lock == NULL)
            continue;
        span.locks[span.count] = lock;
        span.inodes[span.count++] = inodes[i];
    }
    end_span(volume, &span);
}

static int compare(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

static size_t without_doubles(uint64_t *inodes, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || inodes[kept - 1] != inodes[i])
            inodes[kept++] = inodes[i];
    }
    return kept;
}

static void ask(struct volume *volume, const uint64_t *inodes, size_t count)
{
    struct lock_name names[BATCH_INODES];
    for (size_t i = 0; i < count; i++)
        names[i] = lock_name_inode(inodes[i]);
    cluster_lock_prefetch(volume->locks, names, count, LOCK_SHARED, 0);
}

static void wait_for_lock(struct volume *volume, uint64_t inode, uint64_t until_ns)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(inode));
    int result = 0;
    while (result == 0 && cluster_lock_is_coming(lock)) {
        uint64_t now_ns = environment_boot_ns(volume->environment);
        if (now_ns >= until_ns)
            break;
        result = lock_table_wait_change(volume->locks, lock_table_changes(volume->locks),
                                        until_ns - now_ns, 0);
    }
    cluster_lock_put(lock);
}

static size_t batch_of(size_t count)
{
    return count < BATCH_INODES ? count : BATCH_INODES;
}

void look_ahead(struct volume *volume, uint64_t *inodes, size_t count)
{
    CHECK(count <= LOOK_AHEAD_MAX);
    if (count == 0)
        return;
    qsort(inodes, count, sizeof(*inodes), compare);
    count = without_doubles(inodes, count);
    uint64_t until_ns = environment_boot_ns(volume->environment) + patience_ns;
    CLEANUP_FREE uint8_t *buffer = block_buffer_new(SPAN_BLOCKS * BLOCK_BYTES);
    ask(volume, inodes, batch_of(count));
    for (size_t batch; (batch = batch_of(count)) > 0; inodes += batch, count -= batch) {
        ask(volume, inodes + batch, batch_of(count - batch));
        for (size_t i = 0; i < batch; i++)
            wait_for_lock(volume, inodes[i], until_ns);
        read_those_here(volume, inodes, batch, buffer);
    }
}
