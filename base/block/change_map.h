// SPDX-License-Identifier: Apache-2.0
// Changed block tracking, for a disk that cannot be cloned: a file in the host's memory in which
// the one who writes to the disk stamps each chunk with the epoch of its last change. Nothing is
// ever cleared, so a reader that dies loses nothing.
//
//   writer   lock ─ stamp ─ write, with the image's tables ─ unlock
//   reader   lock ─ begins epoch 7, reads the tables ─ unlock ─ copies ··· next time: all since 7
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { CHANGE_MAP_VERSION = 1, CHANGE_MAP_CHUNKS = 1 << 18, CHANGE_MAP_CHUNK_BYTES_MIN = 64 << 10 };

// In the host's byte order.
struct change_map_file {
    uint32_t version;
    uint32_t epoch; // from 1 on
    uint64_t id;    // random: epochs of two maps have nothing to do with each other
    uint64_t disk_id, disk_bytes;
    _Atomic uint32_t stamps[CHANGE_MAP_CHUNKS];
};

struct change_map {
    struct change_map_file *shared; // NULL: closed
    int file;
};

// A new one, in the place of what is there. `disk_id` is the writer's to choose. 0 or -errno.
int change_map_create(struct change_map *map, const char *path, uint64_t disk_id,
                      uint64_t disk_bytes);
// 0; -errno; -EPROTO: it is none of this version.
int change_map_open(struct change_map *map, const char *path);
void change_map_close(struct change_map *map); // of zeroes: nothing

// Waits. Neither side can keep the other out for more than one turn. 0 or -errno.
int change_map_lock(const struct change_map *map);
void change_map_unlock(const struct change_map *map);

// Under the lock. The range, in bytes, lies inside the disk.
void change_map_stamp(const struct change_map *map, uint64_t offset, uint64_t length);
// Under the lock. All changes from now on have the epoch that it returns, or a later one.
uint32_t change_map_begin_epoch(const struct change_map *map);
// Whether the byte at `offset`, inside the disk, may have changed in `epoch` or later; `*length`, 1
// or more, is cut to how far the answer holds.
bool change_map_has_changed(const struct change_map *map, uint32_t epoch, uint64_t offset,
                            uint64_t *length);
