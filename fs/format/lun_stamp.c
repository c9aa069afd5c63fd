// SPDX-License-Identifier: Apache-2.0
#include "fs/format/lun_stamp.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

#include "base/block/block_device_open.h"
#include "base/cleanup.h"
#include "base/crc32c.h"

// One sector, which a LUN writes whole or not at all.
struct lun_stamp_disk {
    le32_t magic;                                // 0
    le32_t checksum;                             // 4   of the bytes behind it
    le32_t layout;                               // 8
    le32_t flags;                                // 12
    uint8_t format_id[16];                       // 16
    le64_t lun_id;                               // 32
    le64_t counter;                              // 40
    le64_t former_id;                            // 48
    le32_t covered_count;                        // 56
    le32_t reserved0;                            // 60
    le64_t covered_ids[FORMAT_FURTHER_LUNS_MAX]; // 64
    uint8_t reserved[FORMAT_SECTOR_BYTES_MIN - 64 - 8 * FORMAT_FURTHER_LUNS_MAX];
};
_Static_assert(sizeof(struct lun_stamp_disk) == FORMAT_SECTOR_BYTES_MIN, "LUN stamp");

enum { MAGIC = 0x504d5453, LAYOUT = 1, FLAG_COPY = 1 };
static const off_t stamp_offset = (off_t)FORMAT_LUN_STAMP_BLOCK * BLOCK_BYTES;

static uint32_t checksum_of(const struct lun_stamp_disk *disk)
{
    return crc32c(0, &disk->layout, sizeof(*disk) - offsetof(struct lun_stamp_disk, layout));
}

int lun_stamp_read(int descriptor, const uint8_t format_id[16], struct lun_stamp *stamp)
{
    CLEANUP_FREE struct lun_stamp_disk *disk = block_buffer_new(BLOCK_BYTES);
    *stamp = (struct lun_stamp){0};
    memcpy(stamp->label.format_id, format_id, sizeof(stamp->label.format_id));
    int result = block_device_pread(descriptor, disk, BLOCK_BYTES, (uint64_t)stamp_offset);
    if (result != 0 || le32_get(disk->magic) != MAGIC || le32_get(disk->layout) != LAYOUT ||
        le32_get(disk->checksum) != checksum_of(disk) ||
        le32_get(disk->covered_count) > FORMAT_FURTHER_LUNS_MAX ||
        memcmp(disk->format_id, format_id, sizeof(disk->format_id)) != 0)
        return result;
    stamp->label.lun_id = le64_get(disk->lun_id);
    stamp->counter = le64_get(disk->counter);
    stamp->former_id = le64_get(disk->former_id);
    stamp->is_copy = (le32_get(disk->flags) & FLAG_COPY) != 0;
    stamp->covered_count = le32_get(disk->covered_count);
    for (uint32_t i = 0; i < stamp->covered_count; i++)
        stamp->covered_ids[i] = le64_get(disk->covered_ids[i]);
    return 0;
}

int lun_stamp_write(int descriptor, const struct lun_stamp *stamp)
{
    CLEANUP_FREE struct lun_stamp_disk *disk = block_buffer_new(BLOCK_BYTES);
    *disk = (struct lun_stamp_disk){
        .magic = le32_make(MAGIC),
        .layout = le32_make(LAYOUT),
        .flags = le32_make(stamp->is_copy ? FLAG_COPY : 0),
        .lun_id = le64_make(stamp->label.lun_id),
        .counter = le64_make(stamp->counter),
        .former_id = le64_make(stamp->former_id),
        .covered_count = le32_make(stamp->covered_count),
    };
    memcpy(disk->format_id, stamp->label.format_id, sizeof(disk->format_id));
    for (uint32_t i = 0; i < stamp->covered_count; i++)
        disk->covered_ids[i] = le64_make(stamp->covered_ids[i]);
    disk->checksum = le32_make(checksum_of(disk));
    struct iovec block = {disk, BLOCK_BYTES};
    ssize_t written = pwritev2(descriptor, &block, 1, stamp_offset, RWF_DSYNC);
    return written == BLOCK_BYTES ? 0 : written < 0 ? -errno : -EIO;
}

static bool covers(const struct lun_stamp *first, uint64_t lun_id)
{
    for (uint32_t i = 0; i < first->covered_count; i++) {
        if (first->covered_ids[i] == lun_id)
            return true;
    }
    return false;
}

// The counters may be rising meanwhile, so the first LUN is read before and after.
int lun_stamp_compare(int first, int further, const struct lun_label *label)
{
    struct lun_stamp before, its, after;
    int result = lun_stamp_read(first, label->format_id, &before);
    if (result != 0 || !covers(&before, label->lun_id))
        return result;
    result = lun_stamp_read(further, label->format_id, &its);
    if (result == 0)
        result = lun_stamp_read(first, label->format_id, &after);
    if (result != 0)
        return result;
    bool is_its_own = its.label.lun_id == label->lun_id || its.former_id == label->lun_id;
    return is_its_own && its.counter >= before.counter && its.counter <= after.counter + 1
               ? 0
               : -ESTALE;
}

int lun_stamp_accept(int first, const uint8_t format_id[16])
{
    struct lun_stamp stamp;
    int result = lun_stamp_read(first, format_id, &stamp);
    if (result != 0 || stamp.covered_count == 0)
        return result;
    stamp.covered_count = 0;
    return lun_stamp_write(first, &stamp);
}
