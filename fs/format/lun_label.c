// SPDX-License-Identifier: Apache-2.0
#include "fs/format/lun_label.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "fs/format/boot_signature.h"

enum { COPIES = 2 };

static struct block_expectation expectation(const uint8_t *format_id, unsigned copy)
{
    return (struct block_expectation){
        .format_id = format_id,
        .address = FORMAT_LUN_LABEL_BLOCK + copy,
        .type = BLOCK_TYPE_LUN_LABEL,
    };
}

int lun_label_write(struct block_device *device, struct scheduler *scheduler,
                    const struct lun_label *label, uint64_t wall_ns)
{
    CLEANUP_FREE struct lun_label_disk *disk = block_buffer_new(BLOCK_BYTES);
    int result = boot_signature_write(device, scheduler, NULL);
    for (unsigned copy = 0; copy < COPIES && result == 0; copy++) {
        struct block_expectation is = expectation(label->format_id, copy);
        memset(disk, 0, sizeof(*disk));
        format_block_init(disk, &is);
        disk->lun_id = le64_make(label->lun_id);
        disk->data_block = le64_make(FORMAT_LUN_DATA_BLOCK);
        disk->created_ns = le64_make(wall_ns);
        format_block_seal(disk, 1);
        result = block_device_write(device, scheduler, is.address * BLOCK_BYTES, disk, BLOCK_BYTES);
    }
    return result != 0 ? result : block_device_flush(device, scheduler);
}

// A label that says what this program does not know is none that it could follow.
static bool is_label(const struct lun_label_disk *disk, unsigned copy)
{
    struct block_expectation expected = expectation(disk->header.format_id, copy);
    return format_block_verify(disk, &expected) == 0 && le64_get(disk->lun_id) != 0 &&
           le64_get(disk->data_block) == FORMAT_LUN_DATA_BLOCK;
}

int lun_label_read(struct block_device *device, struct scheduler *scheduler,
                   struct lun_label *label)
{
    CLEANUP_FREE struct lun_label_disk *disk = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    if (device->size_bytes < (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES)
        return -ERROR_SUPERBLOCK_NONE;
    for (unsigned copy = 0; copy < COPIES; copy++) {
        uint64_t offset = (uint64_t)(FORMAT_LUN_LABEL_BLOCK + copy) * BLOCK_BYTES;
        int got = block_device_read(device, scheduler, offset, disk, BLOCK_BYTES);
        result = got != 0 ? got : result;
        if (got != 0 || !is_label(disk, copy))
            continue;
        memcpy(label->format_id, disk->header.format_id, sizeof(label->format_id));
        label->lun_id = le64_get(disk->lun_id);
        return 0;
    }
    return result != 0 ? result : -ERROR_SUPERBLOCK_NONE;
}

bool lun_label_is_whole(struct block_device *device, struct scheduler *scheduler,
                        const struct lun_label *label)
{
    CLEANUP_FREE struct lun_label_disk *disk = block_buffer_new(BLOCK_BYTES);
    bool result = true;
    for (unsigned copy = 0; copy < COPIES && result; copy++) {
        uint64_t offset = (uint64_t)(FORMAT_LUN_LABEL_BLOCK + copy) * BLOCK_BYTES;
        result = block_device_read(device, scheduler, offset, disk, BLOCK_BYTES) == 0 &&
                 is_label(disk, copy) && le64_get(disk->lun_id) == label->lun_id &&
                 memcmp(disk->header.format_id, label->format_id, sizeof(label->format_id)) == 0;
    }
    return result;
}

int lun_label_wipe(struct block_device *device, struct scheduler *scheduler,
                   const struct lun_label *label)
{
    CLEANUP_FREE uint8_t *zeros = block_buffer_new((size_t)COPIES * BLOCK_BYTES);
    struct lun_label found;
    int result = lun_label_read(device, scheduler, &found);
    if (result != 0 || found.lun_id != label->lun_id ||
        memcmp(found.format_id, label->format_id, sizeof(found.format_id)) != 0)
        return result == -ERROR_SUPERBLOCK_NONE ? 0 : result;
    result = block_device_write(device, scheduler, (uint64_t)FORMAT_LUN_LABEL_BLOCK * BLOCK_BYTES,
                                zeros, (size_t)COPIES * BLOCK_BYTES);
    if (result == 0)
        result = boot_signature_wipe(device, scheduler);
    return result != 0 ? result : block_device_flush(device, scheduler);
}
