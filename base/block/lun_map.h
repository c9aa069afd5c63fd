// SPDX-License-Identifier: Apache-2.0
// Which LUN holds a byte of the volume. LUNs stand one behind the other; the first one, on which
// the volume was made, from byte 0 on. A pure lookup, for the core and all lanes at once: one
// thread, the core's, adds LUNs meanwhile, behind all that anybody asks for.
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/block/lun_table.h"
#include "base/block/stripes.h"

struct lun_meters;

struct lun_place {
    _Atomic uint64_t start;                  // the volume's first byte that stands there
    uint64_t skip;                           // where it stands on the LUN
    _Atomic int descriptor;                  // not owned; -1: the LUN is indirect
    _Atomic(const struct lun_table *) table; // of such a one; not owned. NULL: not read yet
};

struct lun_map {
    _Atomic uint32_t count;
    struct stripes stripes; // set while there is one LUN; in force once all of theirs are there
    struct lun_place places[LUN_COUNT_MAX];
    struct lun_meters *meters; // base/block/io_meter.h; not owned. NULL: I/O is not counted
};

// The volume's first LUN.
void lun_map_init(struct lun_map *map, int descriptor);
// Another one, which has the volume's bytes from `start` on, behind its own first `skip` bytes.
void lun_map_add(struct lun_map *map, uint64_t start, uint64_t skip, int descriptor);
// LUN `number`, which was added without a descriptor, stands where `table` says.
void lun_map_set_table(struct lun_map *map, uint32_t number, const struct lun_table *table);
// The last one, of which nobody has used a byte, is none of the volume's any more.
void lun_map_drop(struct lun_map *map);

// LUN `number`, which is not the first, and the last one change places: they hold the same from
// where the volume's data begins on each of them.
void lun_map_exchange(struct lun_map *map, uint32_t number);

static inline int lun_map_descriptor(const struct lun_map *map, uint32_t number)
{
    return atomic_load_explicit(&map->places[number].descriptor, memory_order_acquire);
}

static inline int lun_map_first(const struct lun_map *map)
{
    return lun_map_descriptor(map, 0);
}

// The lowest byte of the volume that LUN `number` holds. It is not the first LUN.
uint64_t lun_map_first_offset(const struct lun_map *map, uint32_t number);

// The descriptor of the LUN that has the volume's byte `offset`, and where: `*on_lun`. `*run`, a
// length from there on, is cut to what stands there in one piece. -1: it stands nowhere, for it is
// set aside (lun_table.h).
int lun_map_find(const struct lun_map *map, uint64_t offset, uint64_t *on_lun, uint64_t *run);
