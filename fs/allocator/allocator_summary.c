// SPDX-License-Identifier: Apache-2.0
// How much is free in all: for statfs, exact where this node holds a group, else what the group's
// header said within the last second, read without its lock. What a write asks is answered from the
// hints alone, because reading takes time in proportion to the volume (rule 90).
#include <sys/param.h>

#include "fs/allocator/allocator_group.h"
#include "fs/locks/cluster_lock.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

#define SUMMARY_INTERVAL_NS UINT64_C(1000000000)

enum {
    READERS_MAX = 16,
    GROUPS_OF_A_READER = 64,
    SAMPLE_READS = 128,
    SAMPLE_CHANGE_SHARE = 32,
    AHEAD_SHARE = 8, // of what is available
};

// --- reading all headers -----------------------------------------------------------------------

struct reading {
    struct allocator *allocator;
    uint32_t next;
    unsigned reader_count;
    struct wait_queue ended;
};

static void read_headers(void *argument)
{
    struct reading *reading = argument;
    struct allocator *allocator = reading->allocator;
    while (reading->next < allocator->volume->geometry.ag_count)
        allocator_hints_read(allocator, reading->next++);
    reading->reader_count--;
    wait_queue_wake_all(allocator->volume->scheduler, &reading->ended);
}

static void read_all(struct allocator *allocator)
{
    struct volume *volume = allocator->volume;
    unsigned helpers = MIN(volume->geometry.ag_count / GROUPS_OF_A_READER, READERS_MAX - 1);
    struct reading reading = {allocator, .reader_count = helpers + 1};
    wait_queue_init(&reading.ended);
    allocator_hints_read_map(allocator);
    for (unsigned i = 0; i < helpers; i++)
        coroutine_start(volume->scheduler, "read group headers", read_headers, &reading);
    read_headers(&reading);
    while (reading.reader_count > 0)
        wait_queue_wait(volume->scheduler, &reading.ended);
}

static bool is_fresh(const struct allocator *allocator)
{
    uint64_t now = environment_boot_ns(allocator->volume->environment);
    return allocator->has_summary && now - allocator->summary_at_ns < SUMMARY_INTERVAL_NS;
}

// One reads for all. Until somebody has, for the first time, nothing is known: a volume that was
// just mounted would look full.
static void refresh(struct allocator *allocator)
{
    struct scheduler *scheduler = allocator->volume->scheduler;
    while (allocator->is_summing && !allocator->has_summary)
        wait_queue_wait(scheduler, &allocator->summed);
    if (allocator->is_summing || is_fresh(allocator))
        return;
    allocator->is_summing = true;
    allocator->summary_at_ns = environment_boot_ns(allocator->volume->environment);
    read_all(allocator);
    allocator->is_summing = false;
    allocator->has_summary = true;
    wait_queue_wake_all(scheduler, &allocator->summed);
}

// --- sums --------------------------------------------------------------------------------------

static void sum_hints(const struct volume *volume, struct allocator_summary *summary)
{
    const struct allocator_hints *hints = &volume->allocator->hints;
    *summary = (struct allocator_summary){.available_block_count = hints->available_count};
    for (uint32_t number = 0; number < volume->geometry.ag_count; number++) {
        uint64_t size = geometry_ag_block_count(&volume->geometry, number);
        uint64_t count =
            hints->free_counts[number] != HINT_UNKNOWN ? hints->free_counts[number] : 0;
        summary->block_count += size - 1;
        summary->free_block_count += count;
        summary->available_inode_count +=
            count - MIN(count, allocator_margin(size, ALLOCATOR_FOR_METADATA));
    }
    summary->block_count -= lun_tables_aside_count(&volume->lun_tables);
    // What was just set aside may still count as free here.
    summary->free_block_count = MIN(summary->free_block_count, summary->block_count);
    summary->available_block_count = MIN(summary->available_block_count, summary->block_count);
    summary->available_inode_count = MIN(summary->available_inode_count, summary->block_count);
}

void allocator_summary_get(struct volume *volume, struct allocator_summary *summary)
{
    refresh(volume->allocator);
    sum_hints(volume, summary);
}

// Reads a sample of the groups, or of those that had free blocks. True if it has changed by so much
// that the others will have changed too.
static bool sample_differs(struct allocator *allocator, bool only_with_room)
{
    uint64_t room = 0, change = 0;
    uint32_t count = allocator->volume->geometry.ag_count;
    for (uint32_t i = 0, reads = 0; i < count && reads < SAMPLE_READS; i++) {
        uint32_t number = allocator_hints_next(allocator);
        uint64_t before = allocator_hints_room(allocator, number, ALLOCATOR_FOR_DATA);
        if (only_with_room && before == 0)
            continue;
        allocator_hints_read(allocator, number);
        uint64_t after = allocator_hints_room(allocator, number, ALLOCATOR_FOR_DATA);
        change += MAX(before, after) - MIN(before, after);
        room += before;
        reads++;
    }
    return change > room / SAMPLE_CHANGE_SHARE;
}

void allocator_summary_estimate(struct volume *volume, struct allocator_summary *summary)
{
    struct allocator *allocator = volume->allocator;
    if (volume->geometry.ag_count <= 2 * SAMPLE_READS || !allocator->has_summary ||
        sample_differs(allocator, true) || sample_differs(allocator, false))
        refresh(allocator);
    sum_hints(volume, summary);
}

// Other nodes may be freeing blocks right now, so a little more is worth trying.
static bool may_fit(const struct allocator_hints *hints, uint64_t block_count)
{
    return block_count <= hints->available_count + hints->available_count / 16;
}

// Hints may be old, so they are trusted only with a wide margin, and never for a refusal.
static int check_room(struct volume *volume, uint64_t block_count)
{
    struct allocator *allocator = volume->allocator;
    const struct allocator_hints *hints = &allocator->hints;
    uint32_t count = volume->geometry.ag_count;
    if (block_count > volume->geometry.block_count)
        return -ENOSPC;
    if (!is_fresh(allocator) && hints->available_count / 2 < block_count) {
        allocator_hints_read_map(allocator);
        for (uint32_t i = 0; i < count && hints->available_count / 2 < block_count; i++)
            allocator_hints_read(allocator, allocator_hints_spread(i, count));
    }
    for (uint32_t i = 0; i < count && !may_fit(hints, block_count); i++) {
        uint32_t number = allocator_hints_spread(i, count);
        if (allocator->states[number] != GROUP_KNOWN)
            continue;
        int result = allocator_hints_look(allocator, number, LOCK_INTERRUPTIBLE);
        if (result != 0 && !allocator_note_bad(allocator, number, result))
            return result;
    }
    // A read of the map of groups may have failed. The allocation will tell.
    return may_fit(hints, block_count) || hints->unknown_count > 0 ? 0 : -ENOSPC;
}

// Another node may have grown it a moment ago, and this one not have heard of it yet.
bool allocator_has_grown(struct volume *volume, uint64_t block_count)
{
    volume_look(volume);
    return volume->geometry.block_count > block_count;
}

int allocator_check_room(struct volume *volume, uint64_t block_count)
{
    uint64_t before = volume->geometry.block_count;
    int result = check_room(volume, block_count);
    return result == -ENOSPC && allocator_has_grown(volume, before)
               ? check_room(volume, block_count)
               : result;
}

// --- for writes --------------------------------------------------------------------------------

// The groups that were not seen yet are taken to be like the others.
static uint64_t guess_available(const struct volume *volume)
{
    const struct allocator_hints *hints = &volume->allocator->hints;
    uint32_t seen = volume->geometry.ag_count - hints->unknown_count;
    if (seen == 0)
        return volume->geometry.block_count;
    return hints->available_count + hints->available_count / seen * hints->unknown_count;
}

bool allocator_is_short(const struct volume *volume)
{
    const struct geometry *g = &volume->geometry;
    uint64_t few = (geometry_size_bytes(g) / BLOCK_BYTES - g->ag_base_block) / 32;
    uint64_t enough = (uint64_t)1 << 18; // 1 GiB
    return guess_available(volume) < MIN(few, enough);
}

uint64_t allocator_ahead_max(const struct volume *volume)
{
    return guess_available(volume) / AHEAD_SHARE;
}

bool allocator_is_exhausted(const struct volume *volume)
{
    return volume->allocator->is_exhausted;
}
