// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/pass_routes.h"

#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/block/lun_map.h"
#include "base/check.h"
#include "base/histogram.h"
#include "base/sabotage.h"
#include "fs/lanes/first_writes.h"
#include "fs/lanes/lane.h"

enum { SECTOR_BYTES = 512 };

// --- taking routes away --------------------------------------------------------------------------

static void on_forget(struct pass_holder *holder, uint64_t offset, uint64_t length)
{
    struct pass_routes *routes = (struct pass_routes *)holder;
    pthread_mutex_lock(&routes->mutex);
    if (routes->pass != NULL && !routes->is_recalled)
        routes->table->forget(routes->table, offset, length);
    pthread_mutex_unlock(&routes->mutex);
}

static void on_forget_holes(struct pass_holder *holder)
{
    struct pass_routes *routes = (struct pass_routes *)holder;
    pthread_mutex_lock(&routes->mutex);
    if (routes->pass != NULL && !routes->is_recalled)
        routes->table->forget_holes(routes->table);
    pthread_mutex_unlock(&routes->mutex);
}

static bool on_withdraw(struct pass_holder *holder, uint64_t offset, uint64_t length)
{
    struct pass_routes *routes = (struct pass_routes *)holder;
    pthread_mutex_lock(&routes->mutex);
    bool is_in_flight =
        routes->has_had_offers && routes->table->withdraw(routes->table, offset, length);
    pthread_mutex_unlock(&routes->mutex);
    return is_in_flight;
}

static void on_withdraw_all(struct pass_holder *holder)
{
    struct pass_routes *routes = (struct pass_routes *)holder;
    pthread_mutex_lock(&routes->mutex);
    if (routes->has_had_offers)
        routes->table->withdraw_all(routes->table);
    pthread_mutex_unlock(&routes->mutex);
}

bool pass_routes_recall(struct pass_routes *routes)
{
    pthread_mutex_lock(&routes->mutex);
    bool is_held = routes->pass != NULL;
    if (is_held && !routes->is_recalled)
        routes->table->recall(routes->table);
    routes->is_recalled = is_held;
    pthread_mutex_unlock(&routes->mutex);
    return !is_held;
}

static void on_recall(struct pass_holder *holder)
{
    pass_routes_recall((struct pass_routes *)holder);
}

static void on_barrier(struct pass_holder *holder)
{
    struct pass_routes *routes = (struct pass_routes *)holder;
    pthread_mutex_lock(&routes->mutex);
    bool is_set =
        routes->pass != NULL && !routes->is_recalled && routes->table->barrier(routes->table);
    pthread_mutex_unlock(&routes->mutex);
    if (!is_set)
        pass_routes_recall(routes);
}

void pass_routes_passed(struct pass_routes *routes)
{
    if (routes->pass != NULL)
        pass_end_barrier(routes->pass);
}

void pass_routes_set_off(struct pass_routes *routes, bool is_off)
{
    pthread_mutex_lock(&routes->mutex);
    routes->is_off = is_off;
    pthread_mutex_unlock(&routes->mutex);
    if (is_off)
        pass_routes_recall(routes);
}

void pass_routes_drained(struct pass_routes *routes)
{
    pthread_mutex_lock(&routes->mutex);
    struct pass *pass = routes->pass;
    routes->pass = NULL;
    routes->is_recalled = routes->has_had_offers = false;
    if (pass != NULL) // before the core can hold it again for a hole
        pass_let_go(pass);
    pthread_mutex_unlock(&routes->mutex);
}

void pass_routes_note(struct pass_routes *routes, bool is_write, uint64_t count, uint64_t wall_ns)
{
    struct pass *pass = routes->pass;
    if (count == 0 || pass == NULL)
        return;
    _Atomic uint64_t *time_ns = is_write ? &pass->modified_ns : &pass->accessed_ns;
    counter_add(is_write ? &routes->writes : &routes->reads, count);
    if (atomic_load(time_ns) < wall_ns)
        atomic_store(time_ns, wall_ns);
}

// --- adding routes -------------------------------------------------------------------------------

// The piece of the extent from `offset` on that lies on one LUN. False: there is none.
static bool plan_route(const struct pass_routes *routes, const struct pass_extent *extent,
                       uint64_t offset, struct route *route)
{
    uint64_t first = extent->file_block * BLOCK_BYTES;
    uint64_t size = pass_size(routes->pass) / SECTOR_BYTES * SECTOR_BYTES;
    uint64_t end = MIN(first + extent->block_count * BLOCK_BYTES, size);
    *route =
        (struct route){.offset = MAX(offset, first),
                       .is_writable = !extent->is_read_only || SABOTAGE(route_shared_writable),
                       .is_pending = extent->is_pending && !SABOTAGE(route_forced_into_pending)};
    if (route->offset >= end)
        return false;
    route->length = end - route->offset;
    route->descriptor = lun_map_find(routes->volume->luns,
                                     extent->volume_block * BLOCK_BYTES + (route->offset - first),
                                     &route->lun_offset, &route->length);
    return route->descriptor >= 0;
}

// The first route has `offset`, and begins with its extent unless that lies on several LUNs.
static size_t plan_routes(const struct pass_routes *routes, uint64_t offset, size_t count_max,
                          struct route planned[ROUTE_BATCH_MAX])
{
    struct pass_extent extent;
    size_t count = 0;
    uint64_t at = offset / BLOCK_BYTES * BLOCK_BYTES;
    if (pass_find_from(routes->pass, offset, &extent) && plan_route(routes, &extent, 0, planned) &&
        planned->offset + planned->length > offset)
        at = planned->offset;
    while (count < count_max && pass_find_from(routes->pass, at, &extent) &&
           plan_route(routes, &extent, at, &planned[count])) {
        at = planned[count].offset + planned[count].length;
        count++;
    }
    return count;
}

// The kernel cannot record its writes for a LUN that is being moved (rule 44). That log is begun
// before the core looks for holders, so this is asked after the hold too.
static bool may_route(const struct pass_routes *routes)
{
    const struct write_log *writes = routes->volume->writes;
    atomic_thread_fence(memory_order_seq_cst);
    return !routes->is_off && !routes->is_recalled && (writes == NULL || !write_log_is_on(writes));
}

// Under the mutex, between enter and leave. True: routes may be added.
static bool hold(struct pass_routes *routes, struct pass *pass, bool may_write)
{
    CHECK(routes->pass == NULL || routes->pass == pass);
    if (!may_route(routes) ||
        !pass_hold(pass, &routes->holder, may_write ? PASS_READ | PASS_WRITE : PASS_READ))
        return false;
    routes->pass = pass;
    return may_route(routes);
}

// The kernel acknowledges a write by itself, so the next worker must find the extent (rule 55).
static void add_held(struct pass_routes *routes, uint64_t offset, bool is_write, bool may_write,
                     unsigned count_max)
{
    const struct pass *pass = routes->pass;
    struct route planned[ROUTE_BATCH_MAX];
    size_t count = plan_routes(routes, offset, count_max, planned);
    may_write &= !atomic_load(&pass->is_unsettled);
    for (size_t i = 0; i < count; i++)
        planned[i].is_writable &= may_write;
    if (count > 0 && (may_write || !is_write))
        routes->table->add(routes->table, planned, count);
}

bool pass_routes_add(struct pass_routes *routes, struct pass *pass, uint64_t offset, bool is_write,
                     bool may_write, unsigned count_max)
{
    uint64_t place, run;
    if (!lane_enter(routes->volume, pass, is_write ? PASS_WRITE : PASS_READ))
        return false;
    may_write &= (pass_kinds(pass) & PASS_WRITE) != 0;
    pthread_mutex_lock(&routes->mutex);
    bool is_mapped = pass_translate(pass, is_write, offset, &place, &run);
    if (is_mapped && hold(routes, pass, may_write))
        add_held(routes, offset, is_write, may_write, count_max);
    pthread_mutex_unlock(&routes->mutex);
    pass_leave(pass);
    return is_mapped;
}

void pass_routes_add_hole(struct pass_routes *routes, struct pass *pass, uint64_t offset,
                          uint64_t length, bool is_durable)
{
    if (!pass_enter(pass, PASS_READ))
        return;
    const struct route hole = {.offset = offset,
                               .length = length / SECTOR_BYTES * SECTOR_BYTES,
                               .is_writable = (is_durable || SABOTAGE(route_hole_uncommitted)) &&
                                              (pass_kinds(pass) & PASS_WRITE) != 0};
    pthread_mutex_lock(&routes->mutex);
    if (hole.length > 0 && hold(routes, pass, hole.is_writable)) {
        pass->has_holes = true;
        routes->table->add_hole(routes->table, &hole);
    }
    pthread_mutex_unlock(&routes->mutex);
    pass_leave(pass);
}

// --- adding offers (rule 98) ---------------------------------------------------------------------

// Keeps the blocks that follow the first offered one on its LUN. False: it lies on none.
static bool plan_offer(const struct pass_routes *routes, struct route_offer *offer)
{
    uint64_t first = offer_window_first(&offer->window), lun_offset;
    uint64_t block = offer->window.index * OFFER_WINDOW_BLOCKS + first + offer->window.distance;
    uint64_t length = (OFFER_WINDOW_BLOCKS - first) * BLOCK_BYTES;
    offer->descriptor =
        lun_map_find(routes->volume->luns, block * BLOCK_BYTES, &lun_offset, &length);
    if (offer->descriptor < 0)
        return false;
    offer->lun_offset = (int64_t)(lun_offset - first * BLOCK_BYTES);
    offer_window_cut(&offer->window, first + length / BLOCK_BYTES);
    return true;
}

static void offer_held(struct pass_routes *routes, uint64_t offset)
{
    struct offer_window windows[ROUTE_OFFERS_MAX];
    struct route_offer offers[ROUTE_OFFERS_MAX];
    unsigned window_count = ROUTE_OFFERS_MAX, count = 0;
    struct receipt_ring *ring = first_writes_share(routes->pass, offset, windows, &window_count);
    for (unsigned i = 0; ring != NULL && i < window_count; i++) {
        offers[count].window = windows[i];
        count += plan_offer(routes, &offers[count]);
    }
    if (count == 0)
        return;
    routes->has_had_offers = true;
    routes->table->offer(routes->table, ring, offers, count);
}

// The grant is held before the offers are read, so that the core finds a holder to take them from.
void pass_routes_add_offers(struct pass_routes *routes, struct pass *pass, uint64_t offset)
{
    if (!lane_enter(routes->volume, pass, PASS_WRITE))
        return;
    pthread_mutex_lock(&routes->mutex);
    if (!atomic_load(&pass->is_unsettled) && hold(routes, pass, true))
        offer_held(routes, offset);
    pthread_mutex_unlock(&routes->mutex);
    pass_leave(pass);
}

// --- life ----------------------------------------------------------------------------------------

void pass_routes_init(struct pass_routes *routes, const struct lane_volume *volume)
{
    *routes = (struct pass_routes){
        .holder = {on_forget, on_forget_holes, on_withdraw, on_withdraw_all, on_recall, on_barrier},
        .volume = volume};
    pthread_mutex_init(&routes->mutex, NULL);
}

void pass_routes_deinit(struct pass_routes *routes)
{
    CHECK(routes->pass == NULL);
    pthread_mutex_destroy(&routes->mutex);
}
