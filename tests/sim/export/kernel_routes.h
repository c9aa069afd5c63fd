// SPDX-License-Identifier: Apache-2.0
// A model of the module lunfs_direct under the real fs/lanes/pass_routes.c: a route for each block
// of one disk, and transfers that use it without asking anything else.
#pragma once

#include <sys/queue.h>

#include "base/block/lun_map.h"
#include "fs/lanes/lane.h"
#include "fs/lanes/pass_routes.h"
#include "fs/lanes/receipt_table.h"
#include "fs/volume/gate.h"

struct block_device;
struct environment;
struct scheduler;

enum { KERNEL_ROUTES_BLOCKS = 4096 };

struct kernel_write {
    LIST_ENTRY(kernel_write) link;
    uint64_t number;
    struct receipt_note note; // no blocks: it has a route
    bool is_cancelled;
};

struct kernel_routes {
    struct route_table table; // first
    struct pass_routes routes;
    struct lane_volume volume;
    struct gate gate;
    struct lun_map luns;
    struct block_device *lun;
    struct scheduler *scheduler;
    struct environment *environment;
    unsigned write_count;
    struct {
        uint64_t lun_offset; // 0: no route
        bool is_writable, is_pending;
        bool is_hole, is_writable_hole;
        uint64_t offered_place; // 0: no offer
    } blocks[KERNEL_ROUTES_BLOCKS];
    struct receipt_ring *ring; // NULL: there are no offers
    unsigned transfer_count;
    LIST_HEAD(, kernel_write) writes; // in flight
    bool is_recalled;
    bool has_barrier;
    bool has_lun, is_settled; // as in the module, and so are the next two
    uint64_t change_count;
    unsigned changes_in_progress;
    unsigned epoch, earlier_count; // barriers so far; transfers from before the last one
};

void kernel_routes_start(struct kernel_routes *kernel, struct block_device *lun,
                         struct scheduler *scheduler, struct environment *environment);
// No transfer is in flight.
void kernel_routes_stop(struct kernel_routes *kernel);

// Whether a forced write has a route.
bool kernel_routes_take_forced(const struct kernel_routes *kernel, uint64_t offset, size_t bytes);
// In a coroutine. False: the request goes to the daemon, which may have added routes for the next.
bool kernel_routes_transfer(struct kernel_routes *kernel, struct pass *pass, bool is_write,
                            uint64_t offset, void *buffer, size_t bytes);
// As the I/O thread does before it answers a write.
void kernel_routes_follow_write(struct kernel_routes *kernel, struct pass *pass, uint64_t offset);
// A discard, or zeroes that may unmap. True: the kernel has acknowledged it.
bool kernel_routes_unmap(const struct kernel_routes *kernel, uint64_t offset, size_t bytes);
// In a coroutine. False: the flush goes to the daemon.
bool kernel_routes_flush(struct kernel_routes *kernel);
// Around each request that the daemon serves, but for reads. The first returns the second's `mark`.
uint64_t kernel_routes_fetch(struct kernel_routes *kernel, bool is_change);
void kernel_routes_answer(struct kernel_routes *kernel, bool is_change, uint64_t mark);
// Whether one of the first `write_count` writes is still in flight.
bool kernel_routes_has_write_before(const struct kernel_routes *kernel, uint64_t write_count);
