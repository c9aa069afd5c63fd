// SPDX-License-Identifier: Apache-2.0
// A death inside of a function of base/virtio/virtio_ring.c is a state between two of its stores.
// Such a state is made from the one after the call, by taking back what would not have been stored
// yet.
#include "tests/sim/export/ring_lives.h"

#include <stdio.h>
#include <string.h>

#include "base/random.h"
#include "base/virtio/virtio_ring.h"

enum { SIZE = 16, BLOCKS = SIZE, STEPS = 400, PAGE = 4096 };

static const uint64_t guest_base = 1 << 20;

struct lives {
    struct random random;
    char *failure;
    // The guest.
    _Alignas(PAGE) uint8_t bytes[4 * PAGE];
    struct guest_memory memory;
    struct vring_desc *descriptors;
    struct vring_avail *available;
    struct vring_used *used;
    uint16_t next_used;
    uint32_t offered[BLOCKS];  // the number that head i writes to block i; 0: nothing in flight
    uint32_t answered[BLOCKS]; // the last one that was answered
    uint32_t number;
    // What outlives a process beside the guest's memory.
    _Alignas(PAGE) uint8_t region[PAGE];
    uint32_t disk[BLOCKS];
    // The process.
    struct virtio_ring ring;
    uint16_t taken[SIZE];
    unsigned taken_count;
};

static bool is_likely(struct lives *lives, unsigned percent)
{
    return random_below(&lives->random, 100) < percent;
}

static bool fails(struct lives *lives, const char *what, unsigned head)
{
    snprintf(lives->failure, RING_LIVES_FAILURE_BYTES, "request of block %u: %s", head, what);
    return false;
}

// --- the guest -----------------------------------------------------------------------------------

static void offer(struct lives *lives)
{
    unsigned head = (unsigned)random_below(&lives->random, BLOCKS);
    if (lives->offered[head] != 0)
        return;
    lives->offered[head] = ++lives->number;
    lives->descriptors[head] = (struct vring_desc){guest_base + 3 * PAGE + head * 4, 4, 0, 0};
    memcpy(lives->bytes + 3 * PAGE + head * 4, &lives->number, 4);
    lives->available->ring[lives->available->idx % SIZE] = (uint16_t)head;
    lives->available->idx++;
}

static bool hear(struct lives *lives)
{
    while (lives->next_used != lives->used->idx) {
        uint32_t head = lives->used->ring[lives->next_used++ % SIZE].id;
        if (head >= BLOCKS || lives->offered[head] == 0)
            return fails(lives, "answered without being asked", head);
        if (lives->disk[head] != lives->offered[head])
            return fails(lives, "answered, and the disk does not have it", head);
        lives->answered[head] = lives->offered[head];
        lives->offered[head] = 0;
    }
    return true;
}

static bool is_quiet(const struct lives *lives)
{
    for (unsigned i = 0; i < BLOCKS; i++) {
        if (lives->offered[i] != 0)
            return false;
    }
    return true;
}

// --- a process -----------------------------------------------------------------------------------

static struct virtio_inflight *inflight_of(struct lives *lives)
{
    return (struct virtio_inflight *)(void *)lives->region;
}

static bool begin_life(struct lives *lives)
{
    struct virtio_ring_place place = {
        .size = SIZE,
        .descriptors = (uintptr_t)lives->descriptors,
        .available = (uintptr_t)lives->available,
        .used = (uintptr_t)lives->used,
        // What a front end says that has lost its back end.
        .next_available = lives->used->idx,
        .has_event_index = true,
        .inflight = inflight_of(lives),
    };
    lives->taken_count = 0;
    if (virtio_ring_open(&lives->ring, &lives->memory, &place))
        return true;
    return fails(lives, lives->ring.problem, 0);
}

static bool take(struct lives *lives)
{
    struct virtio_chain chain;
    if (!virtio_ring_take(&lives->ring, &chain))
        return lives->ring.problem == NULL || fails(lives, lives->ring.problem, 0);
    lives->taken[lives->taken_count++] = chain.head;
    return true;
}

// Out of order, as disks do.
static void complete(struct lives *lives)
{
    if (lives->taken_count == 0)
        return;
    unsigned at = (unsigned)random_below(&lives->random, lives->taken_count);
    uint16_t head = lives->taken[at];
    memcpy(&lives->disk[head], lives->bytes + 3 * PAGE + head * 4, 4);
    lives->taken[at] = lives->taken[--lives->taken_count];
    virtio_ring_give(&lives->ring, head, 0);
}

// Between showing the guest a batch and noting so. Some of the notes may have been made.
static void die_in_publish(struct lives *lives)
{
    struct virtio_inflight *inflight = inflight_of(lives);
    uint8_t before[sizeof(lives->region)];
    memcpy(before, lives->region, sizeof(before));
    const struct virtio_inflight *old = (const struct virtio_inflight *)(const void *)before;
    virtio_ring_publish(&lives->ring);
    inflight->used_index = old->used_index;
    for (unsigned head = 0; head < SIZE; head++) {
        if (is_likely(lives, 50))
            inflight->entries[head].is_in_flight = old->entries[head].is_in_flight;
    }
}

// Between reading a head and noting it: nothing was done for it.
static bool die_in_take(struct lives *lives)
{
    uint16_t before = lives->ring.next_available;
    bool is_good = take(lives);
    if (lives->ring.next_available != before)
        inflight_of(lives)->entries[lives->taken[lives->taken_count - 1]].is_in_flight = 0;
    return is_good;
}

static bool step(struct lives *lives, bool may_die)
{
    switch (random_below(&lives->random, may_die ? 12 : 9)) {
    case 0:
    case 1:
    case 2:
        return take(lives);
    case 3:
    case 4:
    case 5:
        complete(lives);
        return true;
    case 6:
    case 7:
    case 8:
        virtio_ring_publish(&lives->ring);
        return true;
    case 9:
        die_in_publish(lives);
        break;
    case 10:
        if (!die_in_take(lives))
            return false;
        break;
    }
    return begin_life(lives);
}

// --- a history -----------------------------------------------------------------------------------

static void init(struct lives *lives, uint64_t seed, char *failure)
{
    memset(lives, 0, sizeof(*lives));
    random_init(&lives->random, seed);
    lives->failure = failure;
    lives->descriptors = (struct vring_desc *)(void *)lives->bytes;
    lives->available = (struct vring_avail *)(void *)(lives->bytes + PAGE);
    lives->used = (struct vring_used *)(void *)(lives->bytes + 2 * PAGE);
    guest_memory_add(&lives->memory, &(struct guest_region){guest_base, (uintptr_t)lives->bytes,
                                                            sizeof(lives->bytes), lives->bytes});
    // Indices wrap early.
    lives->available->idx = lives->used->idx = lives->next_used = (uint16_t)(UINT16_MAX - 40);
}

bool ring_lives_run(uint64_t seed, char failure[RING_LIVES_FAILURE_BYTES])
{
    static struct lives lives;
    init(&lives, seed, failure);
    bool is_good = begin_life(&lives);
    for (unsigned i = 0; is_good && i < STEPS; i++) {
        if (is_likely(&lives, 40))
            offer(&lives);
        is_good = step(&lives, true) && hear(&lives);
    }
    for (unsigned i = 0; is_good && i < 100 * SIZE && !is_quiet(&lives); i++)
        is_good = step(&lives, false) && hear(&lives);
    for (unsigned i = 0; is_good && i < BLOCKS; i++) {
        if (lives.offered[i] != 0)
            is_good = fails(&lives, "never answered", i);
    }
    return !is_good;
}
