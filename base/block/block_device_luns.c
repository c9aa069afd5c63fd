// SPDX-License-Identifier: Apache-2.0
#include "base/block/block_device_luns.h"
#include "base/block/io_meter.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/block/io_meter.h"
#include "base/memory.h"

static uint32_t count_of(const struct block_device_luns *luns)
{
    return atomic_load_explicit(&luns->map.count, memory_order_acquire);
}

void block_device_luns_init(struct block_device_luns *luns, const struct block_device_opened *first)
{
    luns->opened[0] = *first;
    luns->tables = NULL;
    luns->table_count = 0;
    lun_map_init(&luns->map, first->fd);
}

void block_device_luns_close(struct block_device_luns *luns)
{
    for (uint32_t i = 0; i < count_of(luns); i++) {
        if (luns->opened[i].fd >= 0)
            close(luns->opened[i].fd);
    }
    for (size_t i = 0; i < luns->table_count; i++)
        free(luns->tables[i]);
    free(luns->tables);
}

int block_device_luns_add(struct block_device_luns *luns, struct block_device *device,
                          const struct block_device_opened *opened, uint64_t start, uint64_t skip)
{
    if (opened->sector_bytes > device->sector_bytes)
        return -EINVAL;
    luns->opened[count_of(luns)] = *opened;
    lun_map_add(&luns->map, start, skip, opened->fd);
    device->size_bytes = block_device_luns_size(luns);
    device->has_volatile_cache =
        device->has_volatile_cache || opened->has_volatile_cache || !opened->is_direct;
    if (opened->fd >= 0 && !opened->is_block_device)
        device->takes_fua = false;
    return 0;
}

void block_device_luns_add_indirect(struct block_device_luns *luns, struct block_device *device,
                                    uint64_t start, uint64_t skip, uint64_t length)
{
    const struct block_device_opened none = {
        .fd = -1, .size_bytes = skip + length, .is_direct = true};
    block_device_luns_add(luns, device, &none, start, skip);
}

void block_device_luns_set_table(struct block_device_luns *luns, uint32_t number,
                                 const struct lun_table *table)
{
    luns->tables = memory_resize(luns->tables, luns->table_count + 1, sizeof(struct lun_table *));
    luns->tables[luns->table_count] = lun_table_copy(table);
    lun_map_set_table(&luns->map, number, luns->tables[luns->table_count++]);
}

int block_device_luns_drop(struct block_device_luns *luns, struct block_device *device)
{
    uint32_t last = count_of(luns) - 1;
    lun_map_drop(&luns->map);
    device->size_bytes = block_device_luns_size(luns);
    return luns->opened[last].fd;
}

void block_device_luns_exchange(struct block_device_luns *luns, uint32_t number)
{
    struct block_device_opened *moved = &luns->opened[number];
    struct block_device_opened *last = &luns->opened[count_of(luns) - 1];
    struct block_device_opened was = *moved;
    lun_map_exchange(&luns->map, number);
    *moved = *last;
    *last = was;
}

int block_device_luns_transfer(const struct block_device_luns *luns,
                               const struct block_request *request)
{
    uint8_t *buffer = request->buffer;
    uint64_t offset = request->offset, end = request->offset + request->length;
    int result = 0;
    while (offset < end && result == 0) {
        uint64_t on_lun, run = end - offset;
        int fd = lun_map_find(&luns->map, offset, &on_lun, &run);
        if (request->operation == BLOCK_WRITE)
            result = fd < 0 ? -EIO : block_device_pwrite(fd, buffer, run, on_lun);
        else if (fd >= 0)
            result = block_device_pread(fd, buffer, run, on_lun);
        else
            memset(buffer, 0, run);
        buffer += run;
        offset += run;
    }
    return result == 0 && request->is_fua ? block_device_luns_sync(luns) : result;
}

// All of them, also after an error: each LUN's cache is its own.
int block_device_luns_sync_counting(const struct block_device_luns *luns, struct lun_meter *meter)
{
    int result = 0;
    for (uint32_t i = 0; i < count_of(luns); i++) {
        int fd = lun_map_descriptor(&luns->map, i);
        if (fd < 0)
            continue;
        uint64_t began_ns = lun_meter_is_on(meter) ? io_meter_now_ns() : 0;
        int synced = block_device_sync(fd);
        if (lun_meter_is_on(meter))
            lun_meter_record(meter, fd, IO_FLUSH, 0, io_meter_now_ns() - began_ns, synced);
        result = result != 0 ? result : synced;
    }
    return result;
}

int block_device_luns_sync(const struct block_device_luns *luns)
{
    return block_device_luns_sync_counting(luns, NULL);
}

static const struct block_device_opened *opened_of(const struct block_device_luns *luns, int fd)
{
    uint32_t i = 0;
    while (luns->opened[i].fd != fd)
        i++;
    return &luns->opened[i];
}

typedef int device_change(const struct block_device_opened *opened, uint64_t offset,
                          uint64_t length);

// A LUN that lacks the command does not keep it from the others.
static int change_each(const struct block_device_luns *luns, device_change *change, uint64_t offset,
                       uint64_t length)
{
    int result = 0;
    while (length > 0 && (result == 0 || result == -EOPNOTSUPP)) {
        uint64_t on_lun, run = length;
        int fd = lun_map_find(&luns->map, offset, &on_lun, &run);
        int changed = fd < 0 ? -EIO : change(opened_of(luns, fd), on_lun, run);
        result = changed != 0 ? changed : result;
        offset += run;
        length -= run;
    }
    return result;
}

int block_device_luns_discard(const struct block_device_luns *luns, uint64_t offset,
                              uint64_t length)
{
    return change_each(luns, block_device_discard, offset, length);
}

int block_device_luns_zero(const struct block_device_luns *luns, uint64_t offset, uint64_t length)
{
    return change_each(luns, block_device_zero, offset, length);
}

// Only the last one may have grown into something.
uint64_t block_device_luns_size(const struct block_device_luns *luns)
{
    uint32_t last = count_of(luns) - 1;
    const struct lun_place *place = &luns->map.places[last];
    const struct block_device_opened *opened = &luns->opened[last];
    uint64_t size = opened->fd < 0 ? opened->size_bytes : block_device_size(opened);
    return size > place->skip ? atomic_load(&place->start) + size - place->skip : 0;
}
