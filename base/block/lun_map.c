// SPDX-License-Identifier: Apache-2.0
#include "base/block/lun_map.h"

#include "base/block/block_device.h"
#include "base/check.h"

void lun_map_init(struct lun_map *map, int descriptor)
{
    map->stripes = (struct stripes){0};
    map->meters = NULL;
    map->places[0].skip = 0;
    atomic_init(&map->places[0].descriptor, descriptor);
    atomic_init(&map->places[0].table, NULL);
    atomic_init(&map->places[0].start, 0);
    atomic_init(&map->count, 1);
}

void lun_map_add(struct lun_map *map, uint64_t start, uint64_t skip, int descriptor)
{
    uint32_t count = atomic_load_explicit(&map->count, memory_order_relaxed);
    CHECK(count < LUN_COUNT_MAX && start > atomic_load(&map->places[count - 1].start));
    struct lun_place *place = &map->places[count];
    place->skip = skip;
    atomic_store_explicit(&place->table, NULL, memory_order_relaxed);
    atomic_store_explicit(&place->descriptor, descriptor, memory_order_relaxed);
    atomic_store_explicit(&place->start, start, memory_order_relaxed);
    atomic_store_explicit(&map->count, count + 1, memory_order_release);
}

void lun_map_set_table(struct lun_map *map, uint32_t number, const struct lun_table *table)
{
    CHECK(number < atomic_load(&map->count) && lun_map_descriptor(map, number) < 0);
    atomic_store(&map->places[number].table, table);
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
    atomic_store(&moved->table, atomic_load(&target->table)); // before anybody needs it
    atomic_store(&moved->descriptor, atomic_load(&target->descriptor));
    atomic_store(&target->descriptor, descriptor);
}

uint64_t lun_map_first_offset(const struct lun_map *map, uint32_t number)
{
    if (number < map->stripes.lun_count)
        return map->stripes.start + (uint64_t)number * STRIPE_BYTES;
    return atomic_load(&map->places[number].start);
}

// The number of the LUN in whose range `*offset` lies, which becomes an offset in that range.
static uint32_t find_range(const struct lun_map *map, uint64_t *offset, uint64_t *run)
{
    uint32_t i = atomic_load_explicit(&map->count, memory_order_acquire) - 1;
    uint64_t end = UINT64_MAX, start;
    if (i > 0 && i + 1 >= map->stripes.lun_count)
        *offset = stripes_to_linear(&map->stripes, *offset, run);
    while ((start = atomic_load_explicit(&map->places[i].start, memory_order_relaxed)) > *offset) {
        end = start;
        i--;
    }
    if (*run > end - *offset)
        *run = end - *offset;
    *offset -= start;
    return i;
}

// From an offset in an indirect LUN to one in the volume. False: there is none.
static bool follow(const struct lun_table *table, uint64_t *offset, uint64_t *run)
{
    uint64_t inside = *offset % BLOCK_BYTES, count = UINT64_MAX / BLOCK_BYTES;
    uint64_t place = table != NULL ? lun_table_find(table, *offset / BLOCK_BYTES, &count) : 0;
    if (*run > count * BLOCK_BYTES - inside)
        *run = count * BLOCK_BYTES - inside;
    *offset = place * BLOCK_BYTES + inside;
    return place != 0;
}

int lun_map_find(const struct lun_map *map, uint64_t offset, uint64_t *on_lun, uint64_t *run)
{
    for (unsigned step = 0; step < LUN_COUNT_MAX; step++) {
        uint32_t number = find_range(map, &offset, run);
        int descriptor = lun_map_descriptor(map, number);
        *on_lun = offset + map->places[number].skip;
        if (descriptor >= 0 || !follow(atomic_load(&map->places[number].table), &offset, run))
            return descriptor;
    }
    return -1;
}
