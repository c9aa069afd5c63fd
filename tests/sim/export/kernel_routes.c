// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/export/kernel_routes.h"

#include <string.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/sabotage.h"

static void add(struct route_table *table, const struct route *routes, size_t count)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    CHECK(!kernel->is_recalled);
    kernel->has_lun = true;
    for (const struct route *route = routes; route < routes + count; route++) {
        CHECK(route->offset + route->length <= (uint64_t)KERNEL_ROUTES_BLOCKS * BLOCK_BYTES);
        for (uint64_t done = 0; done < route->length; done += BLOCK_BYTES) {
            uint64_t block = (route->offset + done) / BLOCK_BYTES;
            kernel->blocks[block].lun_offset = route->lun_offset + done;
            kernel->blocks[block].is_writable = route->is_writable;
            kernel->blocks[block].is_pending = route->is_pending;
        }
    }
}

static void forget(struct route_table *table, uint64_t offset, uint64_t length)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    for (uint64_t block = offset / BLOCK_BYTES;
         block < (offset + length) / BLOCK_BYTES && block < KERNEL_ROUTES_BLOCKS; block++)
        kernel->blocks[block].lun_offset = 0;
}

static void add_hole(struct route_table *table, const struct route *hole)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    CHECK(!kernel->is_recalled);
    for (uint64_t at = hole->offset; at < hole->offset + hole->length; at += BLOCK_BYTES) {
        kernel->blocks[at / BLOCK_BYTES].is_hole = true;
        kernel->blocks[at / BLOCK_BYTES].is_writable_hole = hole->is_writable;
    }
}

static void forget_holes(struct route_table *table)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    for (unsigned block = 0; block < KERNEL_ROUTES_BLOCKS; block++)
        kernel->blocks[block].is_hole = kernel->blocks[block].is_writable_hole = false;
}

static void offer(struct route_table *table, struct receipt_ring *ring,
                  const struct route_offer *offers, size_t count)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    CHECK(!kernel->is_recalled);
    kernel->ring = ring;
    kernel->has_lun = true;
    for (const struct route_offer *each = offers; each < offers + count; each++) {
        uint64_t base = each->window.index * OFFER_WINDOW_BLOCKS;
        CHECK((uint64_t)each->lun_offset == (base + each->window.distance) * BLOCK_BYTES);
        for (unsigned i = 0; i < OFFER_WINDOW_BLOCKS; i++) {
            bool is_offered = (each->window.offered[i / 64] >> i % 64 & 1) != 0;
            kernel->blocks[base + i].offered_place =
                is_offered ? base + i + each->window.distance : 0;
        }
    }
}

static bool withdraw(struct route_table *table, uint64_t offset, uint64_t length)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    uint64_t first = offset / BLOCK_BYTES, end = (offset + length) / BLOCK_BYTES;
    const struct kernel_write *write;
    bool is_in_flight = false;
    for (uint64_t block = first; block < end && block < KERNEL_ROUTES_BLOCKS; block++)
        kernel->blocks[block].offered_place = 0;
    LIST_FOREACH (write, &kernel->writes, link)
        is_in_flight |= write->note.file_block < end &&
                        first < write->note.file_block + write->note.block_count;
    return is_in_flight;
}

static void withdraw_all(struct route_table *table)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    struct kernel_write *write;
    withdraw(table, 0, (uint64_t)KERNEL_ROUTES_BLOCKS * BLOCK_BYTES);
    kernel->ring = NULL;
    LIST_FOREACH (write, &kernel->writes, link)
        write->is_cancelled = true;
}

static void report_drain(void *argument)
{
    struct kernel_routes *kernel = argument;
    if (kernel->has_barrier && kernel->earlier_count == 0) {
        kernel->has_barrier = false;
        pass_routes_passed(&kernel->routes);
    }
    if (!kernel->is_recalled || kernel->transfer_count > 0)
        return;
    kernel->is_recalled = kernel->has_lun = false;
    kernel->change_count++;
    pass_routes_drained(&kernel->routes);
}

static void recall(struct route_table *table)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    withdraw_all(table);
    memset(kernel->blocks, 0, sizeof(kernel->blocks));
    kernel->is_recalled = true;
    kernel->is_settled = false;
    coroutine_start(kernel->scheduler, "routes drain", report_drain, kernel);
}

static bool barrier(struct route_table *table)
{
    struct kernel_routes *kernel = (struct kernel_routes *)table;
    CHECK(!kernel->has_barrier);
    kernel->has_barrier = true;
    kernel->epoch++;
    kernel->earlier_count = kernel->transfer_count;
    coroutine_start(kernel->scheduler, "routes barrier", report_drain, kernel);
    return true;
}

// 0 unless the whole range has one route.
static uint64_t find(const struct kernel_routes *kernel, bool is_write, uint64_t offset,
                     size_t bytes)
{
    uint64_t first = offset / BLOCK_BYTES, place = kernel->blocks[first].lun_offset;
    for (uint64_t block = first; place != 0 && block * BLOCK_BYTES < offset + bytes; block++) {
        if (kernel->blocks[block].lun_offset != place + (block - first) * BLOCK_BYTES ||
            (is_write && !kernel->blocks[block].is_writable))
            return 0;
    }
    return place != 0 ? place + offset % BLOCK_BYTES : 0;
}

// A note of no blocks unless the whole range has one offer. No test fills the ring.
static struct receipt_note find_offer(const struct kernel_routes *kernel, uint64_t offset,
                                      size_t bytes)
{
    uint64_t first = offset / BLOCK_BYTES, place = kernel->blocks[first].offered_place;
    bool is_offered = place != 0 && (offset | bytes) % BLOCK_BYTES == 0;
    for (uint64_t i = 0; is_offered && i < bytes / BLOCK_BYTES; i++)
        is_offered = kernel->blocks[first + i].offered_place == place + i;
    return is_offered ? (struct receipt_note){first, place, bytes / BLOCK_BYTES, 0}
                      : (struct receipt_note){0};
}

static void add_note(struct kernel_routes *kernel, const struct receipt_note *note)
{
    struct receipt_ring *ring = kernel->ring;
    CHECK(ring->added_count - ring->ended_count < RECEIPT_NOTES_MAX);
    withdraw(&kernel->table, note->file_block * BLOCK_BYTES, note->block_count * BLOCK_BYTES);
    ring->all[ring->added_count % RECEIPT_NOTES_MAX] = *note;
    ring->added_count++;
    if (SABOTAGE(route_note_leaves_settled))
        return;
    kernel->is_settled = false;
    kernel->change_count++;
}

static bool is_hole(const struct kernel_routes *kernel, bool is_write, uint64_t offset,
                    size_t bytes)
{
    for (uint64_t block = offset / BLOCK_BYTES; block * BLOCK_BYTES < offset + bytes; block++) {
        if (!(is_write ? kernel->blocks[block].is_writable_hole : kernel->blocks[block].is_hole))
            return false;
    }
    return true;
}

static void leave(struct kernel_routes *kernel, unsigned epoch)
{
    kernel->transfer_count--;
    kernel->earlier_count -= epoch != kernel->epoch;
    report_drain(kernel);
}

bool kernel_routes_take_forced(const struct kernel_routes *kernel, uint64_t offset, size_t bytes)
{
    for (uint64_t block = offset / BLOCK_BYTES; block * BLOCK_BYTES < offset + bytes; block++) {
        if (kernel->blocks[block].is_pending)
            return false;
    }
    return find(kernel, true, offset, bytes) != 0;
}

bool kernel_routes_transfer(struct kernel_routes *kernel, struct pass *pass, bool is_write,
                            uint64_t offset, void *buffer, size_t bytes)
{
    uint64_t place = find(kernel, is_write, offset, bytes);
    if (place == 0 && !is_write && is_hole(kernel, false, offset, bytes)) {
        memset(buffer, 0, bytes);
        return true;
    }
    struct kernel_write write = {.number = kernel->write_count};
    if (place == 0 && is_write) {
        write.note = find_offer(kernel, offset, bytes);
        place = write.note.volume_block * BLOCK_BYTES;
    }
    if (place == 0) {
        pass_routes_add(&kernel->routes, pass, offset, is_write, true, ROUTE_BATCH_MAX);
        return false;
    }
    unsigned epoch = kernel->epoch;
    kernel->transfer_count++;
    if (is_write)
        LIST_INSERT_HEAD(&kernel->writes, &write, link);
    // A LUN may hold it while a whole clone is made.
    if (is_write && kernel->write_count++ % (write.note.block_count > 0 ? 7 : 3) == 2)
        environment_sleep(kernel->environment, 200000000);
    int result = is_write ? block_device_write(kernel->lun, kernel->scheduler, place, buffer, bytes)
                          : block_device_read(kernel->lun, kernel->scheduler, place, buffer, bytes);
    if (is_write)
        LIST_REMOVE(&write, link);
    bool is_first = write.note.block_count > 0;
    bool is_done = result == 0 && !(is_first && write.is_cancelled);
    if (is_done && is_first)
        add_note(kernel, &write.note);
    leave(kernel, epoch);
    return is_done;
}

void kernel_routes_follow_write(struct kernel_routes *kernel, struct pass *pass, uint64_t offset)
{
    if (!pass_routes_add(&kernel->routes, pass, offset, true, true, 1))
        pass_routes_add_offers(&kernel->routes, pass, offset);
}

bool kernel_routes_unmap(const struct kernel_routes *kernel, uint64_t offset, size_t bytes)
{
    return is_hole(kernel, true, offset, bytes);
}

bool kernel_routes_flush(struct kernel_routes *kernel)
{
    unsigned epoch = kernel->epoch;
    if (!kernel->is_settled)
        return false;
    kernel->transfer_count++;
    int result = block_device_flush(kernel->lun, kernel->scheduler);
    leave(kernel, epoch);
    return result == 0;
}

uint64_t kernel_routes_fetch(struct kernel_routes *kernel, bool is_change)
{
    kernel->is_settled &= !is_change || SABOTAGE(route_flush_unsettled);
    kernel->changes_in_progress += is_change;
    kernel->change_count += is_change;
    return kernel->changes_in_progress == 0 ? kernel->change_count : UINT64_MAX;
}

void kernel_routes_answer(struct kernel_routes *kernel, bool is_change, uint64_t mark)
{
    kernel->changes_in_progress -= is_change;
    kernel->is_settled |= mark == kernel->change_count && !kernel->is_recalled && kernel->has_lun;
}

bool kernel_routes_has_write_before(const struct kernel_routes *kernel, uint64_t write_count)
{
    const struct kernel_write *write;
    LIST_FOREACH (write, &kernel->writes, link) {
        if (write->number < write_count)
            return true;
    }
    return false;
}

void kernel_routes_start(struct kernel_routes *kernel, struct block_device *lun,
                         struct scheduler *scheduler, struct environment *environment)
{
    *kernel = (struct kernel_routes){.table = {add, forget, add_hole, forget_holes, offer, withdraw,
                                               withdraw_all, recall, barrier},
                                     .lun = lun,
                                     .scheduler = scheduler,
                                     .environment = environment};
    gate_init(&kernel->gate);
    atomic_store(&kernel->gate.state, GATE_RUNNING);
    atomic_store(&kernel->gate.lease_until_ns, UINT64_MAX);
    lun_map_init(&kernel->luns, 0);
    kernel->volume = (struct lane_volume){.gate = &kernel->gate, .luns = &kernel->luns};
    pass_routes_init(&kernel->routes, &kernel->volume);
    kernel->routes.table = &kernel->table;
}

void kernel_routes_stop(struct kernel_routes *kernel)
{
    CHECK(kernel->transfer_count == 0);
    pass_routes_recall(&kernel->routes);
    report_drain(kernel);
    pass_routes_deinit(&kernel->routes);
}
