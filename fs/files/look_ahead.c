// SPDX-License-Identifier: Apache-2.0
#include "fs/files/look_ahead.h"

#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "fs/cache/cache.h"
#include "fs/files/inode_table.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/locks/lock_types.h"
#include "fs/structures/inode.h"
#include "fs/volume/volume.h"

enum {
    SPAN_BLOCKS = 64,           // of one read
    GAP_BLOCKS = 8,             // that are read for nothing rather than begin another one
    BATCH_INODES = SPAN_BLOCKS, // two are asked for at a time: more were no faster
};

static const uint64_t remembered_ns = 5000000000, patience_ns = 250000000;
static const uint64_t series_gap_ns = 100000000;

// A series must have waited for one in `entries_per_miss` of the directory's files. An exclusive
// lock that is got in vain costs its holder more.
static const struct {
    enum lock_mode mode;
    unsigned entries_per_miss;
} uses[LOOK_AHEAD_USES] = {
    [LOOK_AHEAD_LOOKUP] = {LOCK_SHARED, 32},
    [LOOK_AHEAD_REMOVAL] = {LOCK_EXCLUSIVE, 16},
};

// Inodes that stand close together, each with its lock held.
struct span {
    struct cluster_lock *locks[SPAN_BLOCKS];
    uint64_t inodes[SPAN_BLOCKS];
    size_t count;
    uint8_t *buffer; // of SPAN_BLOCKS
};

static bool is_in_cache(struct volume *volume, uint64_t inode)
{
    struct cache_identity identity = inode_cache_identity(inode);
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
    struct look_ahead_series *lookups = &listing->series[LOOK_AHEAD_LOOKUP];
    if (cursor == 0 || listing->directory != directory) {
        *listing = (struct look_ahead_listing){.directory = directory};
        lookups->cursor = cursor;
    }
    lookups->is_expected = true;
    listing->until_ns = environment_boot_ns(volume->environment) + remembered_ns;
}

static bool is_miss(struct volume *volume, enum look_ahead_use use, uint64_t inode)
{
    if (use == LOOK_AHEAD_LOOKUP)
        return !is_in_cache(volume, inode);
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(inode));
    bool is_here = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    return !is_here;
}

// NULL while another directory that is being looked through has its place.
static struct look_ahead_listing *begin_listing(struct volume *volume, uint64_t directory,
                                                uint64_t now_ns)
{
    struct look_ahead_listing *listing = inode_table_listing(volume, directory);
    if (now_ns < listing->until_ns && listing->series[LOOK_AHEAD_LOOKUP].is_expected)
        return NULL;
    *listing =
        (struct look_ahead_listing){.directory = directory, .until_ns = now_ns + remembered_ns};
    return listing;
}

// A few files that another node keeps changing miss again and again, and make no series.
static bool is_long_series(const struct look_ahead_series *series, uint64_t miss_count_min)
{
    return series->miss_count >= miss_count_min && series->miss_count >= LOOK_AHEAD_SERIES_MIN &&
           __builtin_popcountll(series->missed_inodes) >= LOOK_AHEAD_SERIES_MIN / 2;
}

void look_ahead_note_use(struct volume *volume, enum look_ahead_use use, uint64_t directory,
                         uint64_t entry_count, uint64_t inode)
{
    if (!is_miss(volume, use, inode))
        return;
    uint64_t now_ns = environment_boot_ns(volume->environment);
    struct look_ahead_listing *listing = find_listing(volume, directory);
    if (listing == NULL)
        listing = begin_listing(volume, directory, now_ns);
    if (listing == NULL)
        return;
    struct look_ahead_series *series = &listing->series[use];
    if (!series->is_expected && now_ns - series->last_miss_ns > series_gap_ns)
        *series = (struct look_ahead_series){0};
    series->last_miss_ns = now_ns;
    series->missed_inodes |= (uint64_t)1 << (inode * 0x9e3779b97f4a7c15U >> 58);
    series->miss_count++;
    series->is_expected |= is_long_series(series, entry_count / uses[use].entries_per_miss);
    if (series->miss_count >= LOOK_AHEAD_SERIES_MIN)
        listing->until_ns = now_ns + remembered_ns;
}

struct look_ahead_listing *look_ahead_take_due(struct volume *volume, enum look_ahead_use use,
                                               uint64_t directory)
{
    struct look_ahead_listing *listing = find_listing(volume, directory);
    if (listing == NULL || !listing->series[use].is_expected ||
        listing->series[use].miss_count < LOOK_AHEAD_MISSES)
        return NULL;
    listing->series[use].miss_count = 0;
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
    struct cache_identity identity = inode_cache_identity(inode);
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

static void ask(struct volume *volume, enum lock_mode mode, const uint64_t *inodes, size_t count)
{
    struct lock_name names[BATCH_INODES];
    size_t name_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!glimpse_is_due(volume->glimpses, inodes[i]))
            names[name_count++] = lock_name_inode(inodes[i]);
    }
    cluster_lock_prefetch(volume->locks, names, name_count, mode, 0);
}

void look_ahead_wait_for_lock(struct volume *volume, struct lock_name name, uint64_t until_ns)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, name);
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

void look_ahead(struct volume *volume, enum look_ahead_use use, uint64_t *inodes, size_t count)
{
    CHECK(count <= LOOK_AHEAD_MAX);
    if (count == 0)
        return;
    qsort(inodes, count, sizeof(*inodes), compare);
    count = without_doubles(inodes, count);
    uint64_t until_ns = environment_boot_ns(volume->environment) + patience_ns;
    CLEANUP_FREE uint8_t *buffer = block_buffer_new(SPAN_BLOCKS * BLOCK_BYTES);
    ask(volume, uses[use].mode, inodes, batch_of(count));
    for (size_t batch; (batch = batch_of(count)) > 0; inodes += batch, count -= batch) {
        ask(volume, uses[use].mode, inodes + batch, batch_of(count - batch));
        for (size_t i = 0; i < batch; i++)
            look_ahead_wait_for_lock(volume, lock_name_inode(inodes[i]), until_ns);
        read_those_here(volume, inodes, batch, buffer);
    }
}
