// SPDX-License-Identifier: Apache-2.0
// The simulated LUN, mean in the right way. Many nodes share it, each over a path of its own, which
// is a struct block_device.
//
//   submit ──latency──► lands: seen by all ──► completes ······ a later flush ──► durable
//      └ the node stops: may still land,        └ unflushed: at a power cut each sector survives
//        whole or torn, until it is fenced        or not
//
// What it may do: complete in any order; tear a write that is cut off between two sectors; lose
// what was not flushed, sector by sector, also a newer write while an older one to the same place
// survives; let a stopped node's writes land late, but never after its fence; fail requests where
// told to, having done all, some or nothing of the write. What it never does: lose what was
// flushed, tear within a sector, change what nobody wrote.
//
// All choices come from the world's generator. Content is kept sparsely in pages of 4 KiB that
// clones share, so 64 TiB cost what was written to them.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "tests/sim/lib/world.h"

struct sim_disk;

struct sim_disk_options {
    uint64_t size_bytes;     // a multiple of 4096
    uint32_t sector_bytes;   // 512 or 4096: what a write cannot tear
    bool has_volatile_cache; // else what has landed is durable
    bool takes_fua;          // if it has a volatile cache
    uint64_t latency_ns_min; // of each request, uniform between
    uint64_t latency_ns_max;
    uint32_t slow_one_in; // one in so many takes up to slow_ns_max; 0: none
    uint64_t slow_ns_max;
    uint64_t slow_first, slow_last; // of those only that touch these bytes
    uint64_t late_ns_max; // how long after its submission a stopped path's may land; 0: 1 s
};

// All zeros, durable. The disk belongs to the caller.
struct sim_disk *sim_disk_new(struct world *world, const struct sim_disk_options *options);
// No path may be attached.
void sim_disk_free(struct sim_disk *disk);

// --- paths ---------------------------------------------------------------------------------------

// A node's way to the disk; block_device_close detaches it (nothing may be in flight; a stopped one
// is fenced first).
struct block_device *sim_disk_attach(struct sim_disk *disk, const char *name);

// The path's node sees so much of the disk from its next look at it on (block_device_measure).
void sim_disk_show(struct block_device *path, uint64_t size_bytes);

// The node's process is gone. All that it has in flight completes with -EIO at once and so does all
// that it submits from now on, so that its coroutines can unwind; none of what they do reaches the
// disk any more. Writes that were in flight may still land, until sim_disk_fence.
void sim_disk_stop(struct block_device *path);
void sim_disk_stop_all(struct sim_disk *disk);
// The node's process stands still until then, as by SIGSTOP: what it has in flight lands, and it
// hears of it only then. An earlier moment shortens the pause.
void sim_disk_pause(struct block_device *path, uint64_t until_ns);
// Each request on this path takes up to so long from now on; 0: as on the others.
void sim_disk_slow(struct block_device *path, uint64_t latency_ns_max);
// What lands on this path is durable at once (FUA).
void sim_disk_write_through(struct block_device *path);
// Requests that have not landed yet, those of a stopped path among them.
unsigned sim_disk_in_flight(const struct block_device *path);
// After it nothing of a stopped path lands: what is left of its writes lands now, torn, or never.
void sim_disk_fence(struct block_device *path);

// Two ranges of the disk that stand for two LUNs, of which a node takes one for part of its volume:
// that is LUN 0 for everybody, and stands at `first`. Nothing is in flight.
void sim_disk_set_twins(struct sim_disk *disk, uint64_t first, uint64_t second, uint64_t length);
// From now on LUN `which` stands at `first`, for whoever looks at the disk and for paths to come;
// all that there are find the LUNs where they found them.
void sim_disk_place_twin(struct sim_disk *disk, unsigned which);
// The path's node finds LUN `which` at `first`, and the other one at `second`.
void sim_disk_use_twin(struct block_device *path, unsigned which);

// Any other way for a path's node to find things: asked when a request lands, where on the disk it
// finds what it calls `*offset`, and how much of `length` there.
typedef size_t sim_disk_view(void *context, uint64_t *offset, size_t length);
void sim_disk_set_view(struct block_device *path, sim_disk_view *view, void *context);
// Two ranges change places, with all that is not durable of them.
void sim_disk_exchange(struct sim_disk *disk, uint64_t first, uint64_t second, uint64_t length);

// Requests whose operation is in the mask (1u << BLOCK_WRITE ...) fail with `error` (negative), one
// in `one_in` of those that touch bytes [first, last]; a write may have landed in part. Replaces
// the fault that was set; mask 0: none.
struct sim_disk_fault {
    uint32_t operations;
    uint64_t first, last;
    uint32_t one_in;
    int error;
};
void sim_disk_set_fault(struct block_device *path, const struct sim_disk_fault *fault);

// The medium loses these sectors: on every path, a read of one fails with -ENODATA until that
// sector is written or discarded. A clone has none.
void sim_disk_lose(struct sim_disk *disk, uint64_t offset, size_t length);
// Sectors that are still lost.
size_t sim_disk_lost_count(const struct sim_disk *disk);

// Asked of each write when it lands: one that is not admitted is refused with -EBADE, as by a
// reservation. NULL: all are.
typedef bool sim_disk_admits(void *context, const struct block_device *path, uint64_t submitted_ns);
void sim_disk_set_admission(struct sim_disk *disk, sim_disk_admits *admits, void *context);

// --- power ---------------------------------------------------------------------------------------

// The LUN loses power and gets it back: its cache is gone but for a seeded subset. All paths must
// have been stopped; they are fenced by it.
void sim_disk_power_cut(struct sim_disk *disk);

// --- looking and cutting -------------------------------------------------------------------------

// Called after each write or discard that has landed, in whole or in part, before its node hears of
// it. It may stop paths (also this one), fence them, cut the power and clone the disk.
struct sim_disk_write {
    struct block_device *path;
    uint64_t offset;
    size_t length;
    uint64_t number; // of writes that landed, from 1
};
void sim_disk_set_hook(struct sim_disk *disk,
                       void (*hook)(void *context, const struct sim_disk_write *write),
                       void *context);

// A second disk with what this one holds as all nodes see it; nothing is in flight on it, all is
// durable. With `random`: what this one would hold after a power cut now, drawn from it, writes in
// flight torn among it; this disk stays as it is.
struct sim_disk *sim_disk_clone(const struct sim_disk *disk, struct world *world,
                                struct random *random);

// Content as all nodes see it. Any offset and length inside the disk.
void sim_disk_peek(const struct sim_disk *disk, uint64_t offset, void *buffer, size_t length);
// Changes content behind everybody's back, durable at once (wreckers, mkfs shortcuts).
void sim_disk_poke(struct sim_disk *disk, uint64_t offset, const void *bytes, size_t length);

// Whether both hold the same, as all nodes see it, apart from bytes [first, last]; else `differs`
// is where a page that is not the same begins.
bool sim_disk_is_same(const struct sim_disk *a, const struct sim_disk *b, uint64_t first,
                      uint64_t last, uint64_t *differs);

struct sim_disk_counts {
    uint64_t read_count, write_count, flush_count, discard_count; // submitted
    uint64_t landed_count;                                        // writes and discards that landed
    uint64_t late_count;                                          // of a stopped path
    uint64_t torn_count;                                          // in part
    uint64_t refused_count;                                       // not admitted
    size_t page_count;                                            // in memory
    size_t unflushed_count; // page writes that a power cut may lose
};
struct sim_disk_counts sim_disk_counts_get(const struct sim_disk *disk);
