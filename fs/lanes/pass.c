// SPDX-License-Identifier: Apache-2.0
// The word and the maps. All loads and stores that decide who goes first are sequentially
// consistent:
//
//   core: store map, then load word ── count 0 ──► whoever counts later finds the new map,
//   lane: add to word, then load map               so the replaced ones can be freed
//
#include "fs/lanes/pass.h"

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/sabotage.h"
#include "fs/lanes/pass_map.h"
#include "fs/lanes/pass_pool.h"

#define COUNT_MASK  UINT64_C(0xffffffff)
#define KINDS_SHIFT 32
#define KINDS_MASK  ((uint64_t)PASS_ALL << KINDS_SHIFT)
#define TELL        (UINT64_C(1) << 35) // somebody waits for count 0
#define HELD_SHIFT  36
#define HELD_MASK   ((uint64_t)PASS_ALL << HELD_SHIFT) // the kinds that a holder may use
#define BARRIER     (UINT64_C(1) << 39)                // the holder's earlier I/O is waited for
#define RECALLED    (UINT64_C(1) << 40)                // a barrier lasts until the holder lets go

enum { RETIRED_MAX = 64, RETIRED_BYTES_MAX = 1 << 20 }; // replaced maps kept while lanes are busy

// --- looking -----------------------------------------------------------------------------------

bool pass_translate(struct pass *pass, bool to_write, uint64_t offset, uint64_t *volume_offset,
                    uint64_t *run)
{
    const struct pass_map *map = atomic_load(&pass->map);
    if (map == NULL || offset >= map->size)
        return false;
    const struct pass_extent *extent = pass_map_find(map, offset / BLOCK_BYTES);
    if (extent == NULL || (to_write && extent->is_read_only && !SABOTAGE(shared_write_in_place)))
        return false;
    uint64_t in_extent = offset - extent->file_block * BLOCK_BYTES;
    uint64_t to_end = extent->block_count * BLOCK_BYTES - in_extent;
    uint64_t to_size = map->size - offset;
    *volume_offset = extent->volume_block * BLOCK_BYTES + in_extent;
    *run = to_end < to_size ? to_end : to_size;
    return true;
}

uint64_t pass_size(struct pass *pass)
{
    const struct pass_map *map = atomic_load(&pass->map);
    return map != NULL ? map->size : 0;
}

bool pass_find_from(struct pass *pass, uint64_t offset, struct pass_extent *extent)
{
    const struct pass_map *map = atomic_load(&pass->map);
    const struct pass_extent *found =
        map != NULL ? pass_map_find_from(map, offset / BLOCK_BYTES) : NULL;
    if (found != NULL)
        *extent = *found;
    return found != NULL;
}

// --- the holder --------------------------------------------------------------------------------

// One step with the test, so whoever takes a kind away either stops it or finds it.
bool pass_hold(struct pass *pass, struct pass_holder *holder, unsigned kinds)
{
    uint64_t flags = (uint64_t)kinds << KINDS_SHIFT, word = atomic_load(&pass->word);
    struct pass_holder *before = atomic_exchange(&pass->holder, holder);
    atomic_store(&pass->read_tag, 0);                   // nothing reports the writes of a route
    CHECK((word & HELD_MASK) == 0 || before == holder); // it would never be recalled
    while ((word & flags) == flags) {
        if (atomic_compare_exchange_weak(&pass->word, &word, word | (uint64_t)kinds << HELD_SHIFT))
            return true;
    }
    return false;
}

void pass_let_go(struct pass *pass)
{
    if ((atomic_fetch_and(&pass->word, ~(HELD_MASK | BARRIER | RECALLED)) & TELL) != 0)
        pass->drained(pass);
}

void pass_end_barrier(struct pass *pass)
{
    if ((atomic_fetch_and(&pass->word, ~BARRIER) & TELL) != 0)
        pass->drained(pass);
}

// NULL unless it holds the pass for one of `kinds`.
static struct pass_holder *holder_of(const struct pass *pass, unsigned kinds)
{
    bool holds = (atomic_load(&pass->word) & (uint64_t)kinds << HELD_SHIFT) != 0;
    return holds ? atomic_load(&pass->holder) : NULL;
}

bool pass_is_held(const struct pass *pass)
{
    return holder_of(pass, PASS_ALL) != NULL;
}

static void recall(struct pass *pass, unsigned kinds)
{
    struct pass_holder *holder = holder_of(pass, kinds);
    if (holder != NULL)
        holder->recall(holder);
}

void pass_recall(struct pass *pass)
{
    recall(pass, PASS_ALL);
}

void pass_forget_holes(struct pass *pass)
{
    struct pass_holder *holder = pass->has_holes ? holder_of(pass, PASS_ALL) : NULL;
    pass->has_holes = false;
    if (holder != NULL && !SABOTAGE(route_hole_outlives_change))
        holder->forget_holes(holder);
}

bool pass_withdraw_offers(struct pass *pass, uint64_t first_block, uint64_t end_block)
{
    struct pass_holder *holder = holder_of(pass, PASS_WRITE);
    return holder != NULL && !SABOTAGE(route_offer_beside_core) &&
           holder->withdraw(holder, first_block * BLOCK_BYTES,
                            (end_block - first_block) * BLOCK_BYTES);
}

void pass_withdraw_all_offers(struct pass *pass)
{
    struct pass_holder *holder = holder_of(pass, PASS_WRITE);
    if (holder != NULL && !SABOTAGE(route_offer_outlives_map))
        holder->withdraw_all(holder);
}

// --- the word ----------------------------------------------------------------------------------

#ifdef LUNFS_SABOTAGE
// Provided by the simulator: lets others run at a place where a real thread could be interrupted.
void sabotage_interrupt(void);

static bool enter_testing_first(struct pass *pass, uint64_t kind)
{
    if ((atomic_load(&pass->word) & kind) == 0)
        return false;
    sabotage_interrupt();
    atomic_fetch_add(&pass->word, 1);
    return true;
}
#endif

bool pass_enter(struct pass *pass, unsigned kind)
{
    uint64_t flag = (uint64_t)kind << KINDS_SHIFT;
#ifdef LUNFS_SABOTAGE
    if (SABOTAGE(pass_test_before_count))
        return enter_testing_first(pass, flag);
#endif
    // Lanes that are turned away must not keep the count of a draining pass above 0.
    if ((atomic_load(&pass->word) & flag) == 0)
        return false;
    if ((atomic_fetch_add(&pass->word, 1) & flag) != 0)
        return true;
    pass_leave(pass);
    return false;
}

void pass_leave(struct pass *pass)
{
    uint64_t before = atomic_fetch_sub(&pass->word, 1);
    CHECK((before & COUNT_MASK) > 0);
    if ((before & COUNT_MASK) == 1 && (before & TELL) != 0)
        pass->drained(pass);
}

bool pass_is_idle(const struct pass *pass)
{
    return (atomic_load(&pass->word) &
            (SABOTAGE(route_not_awaited) ? COUNT_MASK : COUNT_MASK | HELD_MASK)) == 0;
}

bool pass_has_lanes(const struct pass *pass)
{
    return (atomic_load(&pass->word) & COUNT_MASK) > pass->core_count || pass_is_held(pass);
}

unsigned pass_kinds(const struct pass *pass)
{
    return (unsigned)((atomic_load(&pass->word) & KINDS_MASK) >> KINDS_SHIFT);
}

static void forbid(struct pass *pass, unsigned kinds)
{
    atomic_fetch_or(&pass->word, TELL);
    atomic_fetch_and(&pass->word, ~((uint64_t)kinds << KINDS_SHIFT));
}

static void allow(struct pass *pass, unsigned kinds)
{
    CHECK(pass->wait_count == 0);
    pass->is_resting = false;
    pass->had_writers |= (kinds & PASS_WRITE) != 0;
    atomic_fetch_or(&pass->word, (uint64_t)kinds << KINDS_SHIFT);
    atomic_fetch_and(&pass->word, ~TELL);
}

void pass_revoke(struct pass *pass, unsigned kinds)
{
    pass->is_resting = false;
    forbid(pass, kinds);
    recall(pass, kinds);
}

void pass_begin_wait(struct pass *pass)
{
    forbid(pass, PASS_ALL);
    recall(pass, PASS_ALL);
    pass->wait_count++;
}

// The holder has one barrier at a time, so a second one recalls it.
void pass_begin_barrier(struct pass *pass)
{
    forbid(pass, PASS_ALL);
    pass->wait_count++;
    uint64_t word = atomic_load(&pass->word), flag;
    do {
        if ((word & HELD_MASK) == 0 || SABOTAGE(route_barrier_skipped))
            return;
        flag = (word & BARRIER) == 0 ? BARRIER : RECALLED;
    } while (!atomic_compare_exchange_weak(&pass->word, &word, word | flag));
    struct pass_holder *holder = atomic_load(&pass->holder);
    if (flag == BARRIER)
        holder->barrier(holder);
    else
        holder->recall(holder);
}

bool pass_has_barrier(const struct pass *pass)
{
    return (atomic_load(&pass->word) & (COUNT_MASK | BARRIER | RECALLED)) != 0;
}

void pass_end_wait(struct pass *pass)
{
    CHECK(pass->wait_count > 0 && pass_kinds(pass) == 0);
    pass->wait_count--;
    pass->had_writers = holder_of(pass, PASS_WRITE) != NULL;
}

bool pass_may_have_writers(const struct pass *pass)
{
    return pass->had_writers;
}

void pass_withdraw(struct pass *pass, unsigned kinds)
{
    atomic_fetch_and(&pass->word, ~((uint64_t)kinds << KINDS_SHIFT));
    recall(pass, kinds);
}

// --- publishing --------------------------------------------------------------------------------

// False: a lane may still be looking at them. A holder has its own copy.
static bool free_retired(struct pass *pass)
{
    struct pass_node *garbage = NULL;
    struct pass_map *map;
    if ((atomic_load(&pass->word) & COUNT_MASK) != 0)
        return pass->retired == NULL;
    while ((map = pass->retired) != NULL) {
        pass->retired = map->next_retired;
        pass_map_free(map, pass->pool != NULL ? &pass->pool->garbage : &garbage);
    }
    pass_map_sweep(&garbage, SIZE_MAX);
    pass->retired_count = pass->retired_bytes = 0;
    return true;
}

// Puts a map in the place of the one that lanes may be looking at.
static void replace(struct pass *pass, uint64_t size, const struct pass_change *change)
{
    struct pass_map *old = atomic_load(&pass->map);
    struct pass_map *map = pass_map_changed(old, size, change);
    size_t before = pass_map_bytes(old), after = pass_map_bytes(map);
    size_t dropped = old != NULL ? old->dropped_bytes : 0;
    atomic_store(&pass->map, map);
    if (old != NULL) {
        old->next_retired = pass->retired;
        pass->retired = old;
        pass->retired_count++;
        pass->retired_bytes += dropped;
    }
    free_retired(pass);
    if (pass->pool != NULL)
        pass_pool_note(pass->pool, pass, before, after, after + dropped - before);
    if (pass->retired_count > RETIRED_MAX || pass->retired_bytes > RETIRED_BYTES_MAX)
        pass_rest(pass);
}

// The holder's copy of these extents stays right: each change tells it, whatever the map has.
static void evict(struct pass *pass)
{
    struct pass_change change =
        pass_map_plan_eviction(atomic_load(&pass->map), pass->eviction_block);
    pass->eviction_block = change.end != UINT64_MAX ? change.end : 0;
    pass->is_partial = true;
    replace(pass, pass_size(pass), &change);
}

static void apply(struct pass *pass, uint64_t size, struct pass_change change)
{
    struct pass *victim;
    if (change.first < pass->closed_end && change.end > pass->closed_first &&
        !SABOTAGE(range_shown_again)) {
        change.count = 0;
        pass->is_partial = true;
    }
    replace(pass, size, &change);
    while (pass->pool != NULL && (victim = pass_pool_find_victim(pass->pool)) != NULL)
        evict(victim);
}

void pass_rest(struct pass *pass)
{
    if (!pass_is_published(pass))
        return;
    forbid(pass, PASS_ALL);
    pass->is_resting = true;
}

bool pass_is_published(const struct pass *pass)
{
    return pass->is_resting || pass_kinds(pass) != 0;
}

bool pass_resume(struct pass *pass, unsigned kinds)
{
    if (!pass->is_resting)
        return false;
    if (pass->wait_count == 0 && free_retired(pass))
        allow(pass, kinds);
    return true;
}

void pass_init(struct pass *pass, void (*drained)(struct pass *pass), void *context)
{
    *pass = (struct pass){.drained = drained, .context = context};
}

void pass_deinit(struct pass *pass)
{
    CHECK(pass_is_idle(pass));
    if (atomic_load(&pass->map) == NULL)
        return;
    replace(pass, 0, &(struct pass_change){.end = UINT64_MAX});
    pass_map_free(atomic_exchange(&pass->map, NULL), NULL);
}

void pass_publish(struct pass *pass, unsigned kinds, uint64_t size,
                  const struct pass_extent *extents, size_t count)
{
    if (pass->wait_count > 0)
        return;
    // Nobody looks at the new map under kinds that only the old one was good for.
    pass_revoke(pass, ~kinds & PASS_ALL);
    apply(pass, size, (struct pass_change){0, UINT64_MAX, extents, count});
    if (!pass->is_resting)
        allow(pass, kinds);
}

void pass_grow(struct pass *pass, uint64_t size)
{
    atomic_store(&pass->is_unsettled, true);
    if (pass_is_published(pass) && pass_size(pass) < size)
        replace(pass, size, &(struct pass_change){0});
}

static struct pass_change change_of(const struct pass_extent *extents, size_t count)
{
    const struct pass_extent *last = &extents[count - 1];
    return (struct pass_change){extents->file_block, last->file_block + last->block_count, extents,
                                count};
}

void pass_extend(struct pass *pass, uint64_t size, const struct pass_extent *added)
{
    atomic_store(&pass->is_unsettled, true);
    if (pass_is_published(pass))
        apply(pass, size > pass_size(pass) ? size : pass_size(pass), change_of(added, 1));
}

void pass_replace(struct pass *pass, const struct pass_extent *extent)
{
    atomic_store(&pass->is_unsettled, true);
    pass_fill(pass, extent, 1);
}

bool pass_lacks(const struct pass *pass, uint64_t *file_block, uint64_t end)
{
    const struct pass_map *map = atomic_load(&pass->map);
    const struct pass_extent *extent;
    while (*file_block < end && (extent = pass_map_find(map, *file_block)) != NULL)
        *file_block = extent->file_block + extent->block_count;
    return *file_block < end;
}

static void apply_and_tell(struct pass *pass, struct pass_change change)
{
    if (pass_is_published(pass))
        apply(pass, pass_size(pass), change);
    struct pass_holder *holder = holder_of(pass, PASS_ALL);
    if (holder != NULL && !SABOTAGE(route_not_forgotten))
        holder->forget(holder, change.first * BLOCK_BYTES,
                       (change.end - change.first) * BLOCK_BYTES);
}

void pass_fill(struct pass *pass, const struct pass_extent *extents, size_t count)
{
    apply_and_tell(pass, change_of(extents, count));
}

void pass_close_range(struct pass *pass, uint64_t first, uint64_t end)
{
    CHECK(pass->closed_end == 0 && first < end);
    pass->closed_first = first;
    pass->closed_end = end;
    apply_and_tell(pass, (struct pass_change){.first = first, .end = end});
}

void pass_open_range(struct pass *pass)
{
    pass->closed_first = pass->closed_end = 0;
}
