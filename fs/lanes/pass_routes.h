// SPDX-License-Identifier: Apache-2.0
// The routes of the direct path: a copy of some of a file's fast-path grant in the kernel, which
// then sends the file's I/O to the LUN without this process (rule 64). The routes hold the grant as
// an I/O thread with a transfer in flight does, until they are recalled and drained.
//
//   I/O thread   a request had no route ─► hold the grant, add routes ···· drained ─► let go
//   core                          the map changes ─► forget    a drain ─► recall ······ continues
//
// A route is only ever a short cut: without one, a request comes to the daemon.
#pragma once

#include <pthread.h>

#include "fs/lanes/offer_windows.h"
#include "fs/lanes/pass.h"

struct lane_volume;
struct receipt_ring;

enum { ROUTE_BATCH_MAX = 64, ROUTE_OFFERS_MAX = 16 };

// In bytes.
struct route {
    uint64_t offset, length, lun_offset;
    int descriptor; // of the LUN
    bool is_writable;
    bool is_pending; // forced writes must not take it (rule 96)
};

// A window whose offered blocks all lie on one LUN (rule 98).
struct route_offer {
    struct offer_window window;
    int64_t lun_offset; // that the window's first block would have
    int descriptor;
};

// The kernel's side (fs/export/direct/direct_abi.h), or a model of it. No function waits for I/O.
struct route_table {
    // It may leave any of them out.
    void (*add)(struct route_table *table, const struct route *routes, size_t count);
    void (*forget)(struct route_table *table, uint64_t offset, uint64_t length);
    // Of `hole`, the members about a LUN are unused. It may be left out.
    void (*add_hole)(struct route_table *table, const struct route *hole);
    void (*forget_holes)(struct route_table *table);
    // It may leave any of them out. The ring is the same until all are withdrawn.
    void (*offer)(struct route_table *table, struct receipt_ring *ring,
                  const struct route_offer *offers, size_t count);
    // True: a first write is still in flight there.
    bool (*withdraw)(struct route_table *table, uint64_t offset, uint64_t length);
    // No note is added after it, nor after a recall.
    void (*withdraw_all)(struct route_table *table);
    // Forgets all. pass_routes_drained must follow when their last transfer has ended.
    void (*recall)(struct route_table *table);
    // pass_routes_passed or pass_routes_drained must follow when the transfers that are now in
    // flight have ended. False: the last barrier has not been reported yet.
    bool (*barrier)(struct route_table *table);
};

struct pass_routes {
    struct pass_holder holder; // first
    const struct lane_volume *volume;
    struct route_table *table; // set before the first pass_routes_add
    // From reading the map until the table has the routes, and around each call to the table.
    pthread_mutex_t mutex;
    _Atomic(struct pass *) pass; // that is held, or NULL. Only the I/O thread lets go
    bool is_recalled, is_off;
    bool has_had_offers;            // since the last drain
    atomic_bool needs_ownership;    // the kernel cannot tell a reader from a writer (rule 63)
    _Atomic uint64_t reads, writes; // that took a route
    _Atomic uint64_t flushes;       // that the kernel has sent
    _Atomic uint64_t missed_count;  // reads and writes without a route, since the last with one
};

// On the core's thread. Nothing is held at the deinit.
void pass_routes_init(struct pass_routes *routes, const struct lane_volume *volume);
void pass_routes_deinit(struct pass_routes *routes);

// Any thread. While the routes are off, they are recalled and none is added.
void pass_routes_set_off(struct pass_routes *routes, bool is_off);
// Any thread. True if nothing is held.
bool pass_routes_recall(struct pass_routes *routes);

// On the core's thread, with the file's LOCK_INODE, while a request of the I/O thread is in flight.
// The bytes are a hole. `is_durable`: they are one for the next worker too.
void pass_routes_add_hole(struct pass_routes *routes, struct pass *pass, uint64_t offset,
                          uint64_t length, bool is_durable);

// --- on one I/O thread ---------------------------------------------------------------------------

// A request at `offset` had no route. Adds one if the grant allows it, and those that follow:
// `count_max` in all, which is at most ROUTE_BATCH_MAX. False: the grant has no such extent.
bool pass_routes_add(struct pass_routes *routes, struct pass *pass, uint64_t offset, bool is_write,
                     bool may_write, unsigned count_max);
// A write at `offset` has been served. Adds the offers around it, and those that follow.
void pass_routes_add_offers(struct pass_routes *routes, struct pass *pass, uint64_t offset);
// So many transfers have ended, the last at this wall-clock time. Before pass_routes_drained.
void pass_routes_note(struct pass_routes *routes, bool is_write, uint64_t count, uint64_t wall_ns);
// The transfers from before the barrier have ended.
void pass_routes_passed(struct pass_routes *routes);
// The table is empty and has no transfer in flight.
void pass_routes_drained(struct pass_routes *routes);
