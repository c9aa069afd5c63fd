// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/lane_first_write.h"

#include <string.h>

#include "base/block/block_device.h"
#include "base/block/block_device_open.h"
#include "base/block/lun_map.h"
#include "base/crc32c.h"
#include "fs/lanes/first_writes.h"
#include "fs/lanes/pass.h"

static bool transfer(struct lane *lane, uint64_t volume_offset, const void *data, size_t length)
{
    uint64_t lun_offset, run = length;
    int descriptor = lun_map_find(lane->volume->luns, volume_offset, &lun_offset, &run);
    if (descriptor < 0 || run < length)
        return false;
    if ((uintptr_t)data % LANE_ALIGNMENT != 0)
        data = memcpy(lane->bounce, data, length);
    int error = block_device_pwrite(descriptor, data, length, lun_offset);
    lane_meter_transfer(lane, descriptor, true, length, error);
    lane_note_written(lane->volume->writes, volume_offset, length);
    return error == 0;
}

static bool write_entered(struct lane *lane, struct pass *pass, uint64_t offset, const void *data,
                          size_t length)
{
    struct first_write write;
    if (!first_write_begin(pass, offset, length, &write))
        return false;
    uint32_t checksum = crc32c(0, data, length);
    if (!transfer(lane, write.volume_block * BLOCK_BYTES, data, length)) {
        first_write_abandon(pass, &write);
        return false;
    }
    lane_note_write(pass);
    return first_write_end(pass, &write, checksum);
}

bool lane_write_first(struct lane *lane, struct pass *pass, uint64_t offset, const void *data,
                      size_t length, ssize_t *result)
{
    if (length > LANE_TRANSFER_BYTES_MAX || !lane_enter(lane->volume, pass, PASS_WRITE))
        return false;
    bool is_served = write_entered(lane, pass, offset, data, length);
    pass_leave(pass);
    if (!is_served)
        return false;
    atomic_fetch_sub(&lane->counters.forwarded, 1); // lane_write has counted it
    atomic_fetch_add(&lane->counters.writes, 1);
    atomic_fetch_add(&lane->counters.written_bytes, length);
    *result = (ssize_t)length;
    return true;
}
