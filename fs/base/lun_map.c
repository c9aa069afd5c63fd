// SPDX-License-Identifier: Apache-2.0
#include "fs/base/lun_map.h"

#include "fs/base/check.h"

void lun_map_init(struct lun_map *map, int descriptor)
{
    map->stripes = (struct stripes){0};
    map->places[0].skip = 0;
    atomic_init(&map->places[0].descriptor, descriptor);
    atomic_init(&map->places[0].start, 0);
    atomic_init(&map->count, 1);
}

void lun_map_add(struct lun_map *map, uint64_t start, uint64_t skip, int descriptor)
{
    uint32_t count = atomic_load_explicit(&map->count, memory_order_relaxed);
    CHECK(count < LUN_COUNT_MAX && start > atomic_load(&map->places[count - 1].start));
    struct lun_place *place = &map->places[count];
    place->skip = skip;
    atomic_store_explicit(&place->descriptor, descriptor, memory_order_relaxed);
    atomic_store_explicit(&place->start, start, memory_order_relaxed);
    atomic_store_explicit(&map->count, count + 1, memory_order_release);
}

void lun_map_drop(struct lun_map *map)
{
    uint32_t count = atomic_load_explicit(&map->count, memory_order_relaxed);
    CHECK(count > 1);
    atomic_store_explicit(&map->count, count - 1, memory_order_release);
}

void lun_map_exchange(struct lun_map *map, uint32_t number)
{
    uint32_t last = atomic_load_explicit(&map->count, memory_order_relaxed) - 1;
    struct lun_place *moved = &map->places[number], *target = &map->places[last];
    int descriptor = atomic_load(&moved->descriptor);
    CHECK(number > 0 && number < last && moved->skip == target->skip);
    atomic_store(&moved->descriptor, atomic_load(&target->descriptor));
    atomic_store(&target->descriptor, descriptor);
}
