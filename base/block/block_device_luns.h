// SPDX-License-Identifier: Apache-2.0
// What the block devices over descriptors share: the LUNs behind them, and blocking calls that may
// touch several. Offsets are the volume's; with one LUN they are the LUN's own.
#pragma once

#include "base/block/block_device.h"
#include "base/block/block_device_open.h"
#include "base/block/lun_map.h"

struct lun_meter;

struct block_device_luns {
    struct lun_map map;
    struct block_device_opened opened[LUN_COUNT_MAX]; // owned; of an indirect LUN only the size
    struct lun_table **tables; // all that the map ever had: another thread may be looking at one
    size_t table_count;
};

void block_device_luns_init(struct block_device_luns *luns,
                            const struct block_device_opened *first);
void block_device_luns_close(struct block_device_luns *luns);

// Takes `opened` as one more LUN behind the others, from the volume's byte `start` on, and lets
// `device`, whose LUNs these are, know. 0; -EINVAL: its sectors are larger than the device's; it
// stays the caller's then.
int block_device_luns_add(struct block_device_luns *luns, struct block_device *device,
                          const struct block_device_opened *opened, uint64_t start, uint64_t skip);
// The same with an indirect LUN of `length` bytes. It reads as zeros until it gets its table, which
// is copied.
void block_device_luns_add_indirect(struct block_device_luns *luns, struct block_device *device,
                                    uint64_t start, uint64_t skip, uint64_t length);
void block_device_luns_set_table(struct block_device_luns *luns, uint32_t number,
                                 const struct lun_table *table);
// Forgets the last one, which holds nothing of the volume: its descriptor, the caller's from now
// on; -1 of an indirect one.
int block_device_luns_drop(struct block_device_luns *luns, struct block_device *device);
// lun_map_exchange, while nobody writes to either.
void block_device_luns_exchange(struct block_device_luns *luns, uint32_t number);

// From any thread: 0 or -errno. What stands nowhere reads as zeros, and cannot be changed.
int block_device_luns_transfer(const struct block_device_luns *luns,
                               const struct block_request *request);
int block_device_luns_sync(const struct block_device_luns *luns);
// The same, counted in the calling thread's `meter`, which may be NULL.
int block_device_luns_sync_counting(const struct block_device_luns *luns, struct lun_meter *meter);
int block_device_luns_discard(const struct block_device_luns *luns, uint64_t offset,
                              uint64_t length);
int block_device_luns_zero(const struct block_device_luns *luns, uint64_t offset, uint64_t length);
// The bytes that all of them have for the volume now; 0 if nobody can tell.
uint64_t block_device_luns_size(const struct block_device_luns *luns);
