// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/lane.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/block/block_device.h"
#include "base/block/block_device_open.h"
#include "base/block/io_meter.h"
#include "base/block/lun_map.h"
#include "base/block/medium.h"
#include "base/histogram.h"
#include "base/host/clock.h"
#include "fs/lanes/io_buffers.h"
#include "fs/lanes/pass.h"
#include "fs/volume/gate.h"
#include "fs/volume/io_retry.h"

// One huge page: the kernel pins it in one step, and a transfer is one segment for the LUN's
// adapter.
enum { BOUNCE_BYTES = 2 << 20 };
_Static_assert(BOUNCE_BYTES >= LANE_TRANSFER_BYTES_MAX + 2 * LANE_ALIGNMENT, "a transfer fits");

// The largest page of a database. Longer reads are mostly streams, which would displace the rest.
enum { CACHED_READ_BYTES_MAX = 64 << 10 };

// How stale the noted time of a read may be: readers of one file would else share a cache line that
// each of them writes.
static const uint64_t access_grain_ns = 1000000000;

int lane_init(struct lane *lane, const struct lane_volume *volume)
{
    uint8_t *bounce = io_buffers_map_huge(BOUNCE_BYTES);
    if (bounce == NULL)
        return -ENOMEM;
    memset(bounce, 0, BOUNCE_BYTES);
    lane->volume = volume; // the rest is zero, and the counters may be read already
    lane->bounce = bounce;
    lane->meter = lun_meter_new(volume->luns);
    return 0;
}

void lane_deinit(struct lane *lane)
{
    munmap(lane->bounce, BOUNCE_BYTES);
    lane->bounce = NULL;
}

bool lane_enter(const struct lane_volume *volume, struct pass *pass, unsigned kind)
{
    if (!pass_enter(pass, kind))
        return false;
    if (gate_is_open(volume->gate, clock_now_ns(CLOCK_BOOTTIME)))
        return true;
    pass_leave(pass);
    return false;
}

bool lane_must_repeat(const struct lane_volume *volume, bool is_write, int error)
{
    if (!is_write && medium_is_suspected(error))
        return volume->core_retries; // it finds out which file has lost what
    if (error != 0)
        return volume->core_retries &&
               (io_error_is_transient(gate_filter_conflict(volume->gate, error)) ||
                error == -EBADE);
    return !is_write && !gate_has_lease(volume->gate, clock_now_ns(CLOCK_BOOTTIME));
}

static int device_failed(struct lane *lane, int error)
{
    counter_add(&lane->counters.errors, 1);
    lane->volume->failed(lane->volume->context, error);
    return error;
}

// A transfer begins with its request, or when the one before it ends. That saves reading the clock.
void lane_meter_transfer(struct lane *lane, int descriptor, bool is_write, size_t length, int error)
{
    if (!lun_meter_is_on(lane->meter))
        return;
    uint64_t began_ns = lane_wait_began_ns(&lane->wait);
    if (began_ns < lane->metered_ns)
        began_ns = lane->metered_ns;
    lane->metered_ns = clock_now_ns(CLOCK_MONOTONIC);
    lun_meter_record(lane->meter, descriptor, is_write ? IO_WRITE : IO_READ, length,
                     lane->metered_ns - began_ns, error);
}

static int transfer(struct lane *lane, bool is_write, uint8_t *buffer, size_t length,
                    uint64_t volume_offset)
{
    while (length > 0) {
        uint64_t on_lun, run = length;
        int descriptor = lun_map_find(lane->volume->luns, volume_offset, &on_lun, &run);
        int error = is_write ? block_device_pwrite(descriptor, buffer, run, on_lun)
                             : block_device_pread(descriptor, buffer, run, on_lun);
        lane_meter_transfer(lane, descriptor, is_write, run, error);
        if (is_write)
            lane_note_written(lane->volume->writes, volume_offset, run);
        if (error != 0)
            return error;
        buffer += run;
        length -= run;
        volume_offset += run;
    }
    return 0;
}

// Reads or writes [offset, end) extent by extent; both are on sector boundaries, or `end` is at the
// size, whose sector is wholly ours. False: some of it is the core's.
static bool transfer_mapped(struct lane *lane, struct pass *pass, bool is_write, uint8_t *buffer,
                            uint64_t offset, uint64_t end, int *error)
{
    uint64_t sector = lane->volume->sector_bytes;
    *error = 0;
    while (offset < end) {
        uint64_t volume_offset, run;
        if (!pass_translate(pass, is_write, offset, &volume_offset, &run))
            return false;
        if (run > end - offset)
            run = end - offset;
        uint64_t rounded = (run + sector - 1) & ~(sector - 1);
        if (rounded != run && (is_write || offset + run < end))
            return false;
        *error = transfer(lane, is_write, buffer, rounded, volume_offset);
        if (lane_must_repeat(lane->volume, is_write, *error))
            return false;
        if (*error != 0) {
            *error = device_failed(lane, *error);
            return true;
        }
        buffer += run;
        offset += run;
    }
    return true;
}

void lane_note_read(struct pass *pass)
{
    uint64_t now = clock_now_ns(CLOCK_REALTIME);
    uint64_t noted = atomic_load_explicit(&pass->accessed_ns, memory_order_relaxed);
    if (now - noted >= access_grain_ns)
        atomic_store_explicit(&pass->accessed_ns, now, memory_order_relaxed);
}

void lane_note_write(struct pass *pass)
{
    atomic_store_explicit(&pass->modified_ns, clock_now_ns(CLOCK_REALTIME), memory_order_relaxed);
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

// Sectors are read whole; only the size may cut the last one short.
static bool read_entered(struct lane *lane, struct pass *pass, uint64_t offset, size_t length,
                         const uint8_t **data, ssize_t *result)
{
    uint64_t sector_mask = lane->volume->sector_bytes - 1;
    uint64_t size = pass_size(pass);
    uint64_t end = smaller(offset + length, size);
    int error = 0;
    if (offset >= end) {
        *data = lane->bounce;
        *result = 0;
        return true;
    }
    uint64_t first = offset & ~sector_mask;
    uint64_t last = smaller((end + sector_mask) & ~sector_mask, size);
    if (!transfer_mapped(lane, pass, false, lane->bounce, first, last, &error))
        return false;
    *data = lane->bounce + (offset - first);
    *result = error != 0 ? error : (ssize_t)(end - offset);
    return true;
}

static bool find_cached(struct lane *lane, uint64_t tag, uint64_t block, size_t block_count)
{
    for (size_t i = 0; i < block_count; i++) {
        if (!read_cache_find(lane->volume->writes->read_cache, tag, block + i,
                             lane->bounce + i * BLOCK_BYTES))
            return false;
    }
    return true;
}

// False also after an error, which a read of just the wanted sectors may not meet.
static bool read_cached(struct lane *lane, struct pass *pass, uint64_t offset, size_t length,
                        const uint8_t **data, ssize_t *result)
{
    struct read_cache *cache =
        lane->volume->writes != NULL ? lane->volume->writes->read_cache : NULL;
    const uint64_t tag = atomic_load(&pass->read_tag), first = offset / BLOCK_BYTES * BLOCK_BYTES;
    const uint64_t end = smaller(offset + length, pass_size(pass));
    uint64_t volume_offset, run;
    if (cache == NULL || tag == 0 || length > CACHED_READ_BYTES_MAX || offset >= end ||
        !pass_translate(pass, false, first, &volume_offset, &run) || run < end - first)
        return false;
    const uint64_t block = volume_offset / BLOCK_BYTES;
    const size_t block_count = (end - first + BLOCK_BYTES - 1) / BLOCK_BYTES;
    if (!find_cached(lane, tag, block, block_count)) {
        const uint64_t ticket = read_cache_expect(cache, block, block_count);
        if (transfer(lane, false, lane->bounce, block_count * BLOCK_BYTES, volume_offset) != 0 ||
            lane_must_repeat(lane->volume, false, 0))
            return false;
        read_cache_fill(cache, ticket, tag, block, block_count, lane->bounce);
    }
    *data = lane->bounce + (offset - first);
    *result = (ssize_t)(end - offset);
    return true;
}

static bool serve_read(struct lane *lane, struct pass *pass, unsigned kind, bool is_cached,
                       bool is_access, uint64_t offset, size_t length, const uint8_t **data,
                       ssize_t *result)
{
    if (length > LANE_TRANSFER_BYTES_MAX || !lane_enter(lane->volume, pass, kind)) {
        counter_add(&lane->counters.forwarded, 1);
        return false;
    }
    bool served = (is_cached && read_cached(lane, pass, offset, length, data, result)) ||
                  read_entered(lane, pass, offset, length, data, result);
    if (served && is_access)
        lane_note_read(pass);
    pass_leave(pass);
    counter_add(served ? &lane->counters.reads : &lane->counters.forwarded, 1);
    if (served && *result > 0)
        counter_add(&lane->counters.read_bytes, (uint64_t)*result);
    return served;
}

bool lane_read(struct lane *lane, struct pass *pass, unsigned kind, bool is_access, uint64_t offset,
               size_t length, const uint8_t **data, ssize_t *result)
{
    return serve_read(lane, pass, kind, false, is_access, offset, length, data, result);
}

bool lane_read_cached(struct lane *lane, struct pass *pass, bool is_access, uint64_t offset,
                      size_t length, const uint8_t **data, ssize_t *result)
{
    return serve_read(lane, pass, PASS_READ, true, is_access, offset, length, data, result);
}

static bool is_whole_sectors(const struct lane *lane, uint64_t offset, size_t length)
{
    return ((offset | length) & (lane->volume->sector_bytes - 1)) == 0;
}

static uint8_t *aligned(struct lane *lane, const void *data, size_t length)
{
    if (((uintptr_t)data & (LANE_ALIGNMENT - 1)) == 0)
        return (uint8_t *)(uintptr_t)data;
    return memcpy(lane->bounce, data, length);
}

static bool write_entered(struct lane *lane, struct pass *pass, uint64_t offset, const void *data,
                          size_t length, ssize_t *result)
{
    int error;
    if (offset + length > pass_size(pass))
        return false;
    if (!transfer_mapped(lane, pass, true, aligned(lane, data, length), offset, offset + length,
                         &error))
        return false;
    *result = error != 0 ? error : (ssize_t)length;
    return true;
}

bool lane_write(struct lane *lane, struct pass *pass, uint64_t offset, const void *data,
                size_t length, ssize_t *result)
{
    if (length > LANE_TRANSFER_BYTES_MAX || !is_whole_sectors(lane, offset, length) ||
        !lane_enter(lane->volume, pass, PASS_WRITE)) {
        counter_add(&lane->counters.forwarded, 1);
        return false;
    }
    bool served = write_entered(lane, pass, offset, data, length, result);
    if (served)
        lane_note_write(pass);
    pass_leave(pass);
    counter_add(served ? &lane->counters.writes : &lane->counters.forwarded, 1);
    if (served && *result > 0)
        counter_add(&lane->counters.written_bytes, (uint64_t)*result);
    return served;
}
