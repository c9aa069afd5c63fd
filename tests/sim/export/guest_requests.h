// SPDX-License-Identifier: Apache-2.0
// The guest of guest_lives.c, and the ways of its requests: the kernel, an I/O thread or the
// metadata thread, as fs/export serves them.
#pragma once

#include "fs/lanes/receipt_table.h"
#include "fs/operations/operation.h"
#include "tests/sim/export/kernel_routes.h"
#include "tests/sim/node/ring2_node.h"

// A zone is one queue's. There is one at the beginning of each MiB, or in a dense disk one for each
// queue, so that the queues write to the same extents and copy the same blocks.
enum { SECTOR = 512, ZONE_SECTORS = 64, ZONE_STRIDE = 1 << 20, ZONES = 12, QUEUES = 3 };
enum { LIVES = 5, VOLUME_BYTES = 136 << 20, ZONE_BYTES = ZONE_SECTORS * SECTOR, OTHER_BYTE = 0xee };

struct sector {
    uint64_t answered, asked; // the number at its beginning; 0: zeroes
    // Changes are numbered, also those to zeroes: the last answered, zeroing and flushed one.
    uint64_t change, zeroing, flushed;
};

// What a snapshot held when it was made.
struct snapshot {
    uint64_t inode; // 0: there is none
    uint32_t checksum;
};

struct guest {
    struct world world;
    struct ring2_node node;
    struct random random;
    char *failure;
    uint64_t inode, other; // the disk; the file that is written beside it
    struct open_file *disk;
    struct disk_claim claim;
    struct receipts receipts;
    struct receipt_ring ring;
    struct sector sectors[ZONES][ZONE_SECTORS];
    uint64_t number;
    unsigned next_queue, working, log_writes;
    struct wait_queue ended;
    struct snapshot snapshot;
    bool is_filling; // this life begins with an empty disk, and neither discards nor shares blocks
    bool dies_early, must_die; // at an answer while an early batch of spare blocks is not durable
    bool is_served, has_lost_cache, is_dense;
    bool is_calm;       // in this life one queue writes a log, or overwrites, and flushes often
    bool was_elsewhere; // another host has owned the disk in between
    bool is_direct;     // the disk is on the direct path
    struct kernel_routes kernel;
};

struct request {
    uint64_t offset;
    size_t bytes;
    uint8_t *buffer;
    bool overwrites; // data that was answered
};

static inline unsigned draw(struct guest *guest, unsigned bound)
{
    return (unsigned)random_below(&guest->random, bound);
}

static inline uint64_t zone_offset(const struct guest *guest, unsigned zone)
{
    unsigned place = guest->is_dense ? zone % QUEUES : 0;
    return (uint64_t)(zone - place) * ZONE_STRIDE + place * ZONE_BYTES;
}

// In a coroutine. False: the request was not answered.
bool guest_serve_change(struct guest *guest, const struct request *request, bool zeroes);
bool guest_serve_flush(struct guest *guest);
bool guest_serve_read(struct guest *guest, const struct request *request);
