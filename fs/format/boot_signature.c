// SPDX-License-Identifier: Apache-2.0
#include "fs/format/boot_signature.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "fs/format/format_ticket.h"

enum { PARTED_BLOCK = 0, HEADER_BLOCK = 2, AREA_BYTES = FORMAT_TICKET_BLOCK * BLOCK_BYTES };

static const char parted_mark[] = "GNU Parted Loopback 0\0This LUN belongs to a lunfs volume.\n";

// As libblkid reads it (superblocks/ocfs.c). It looks for the magic where a real volume has its
// version numbers.
struct header_disk {
    char magic[136];     // 0
    char owner[128];     // 136
    le16_t owner_length; // 264
    uint8_t reserved0[294];
    char label[64];      // 560
    le16_t label_length; // 624
    uint8_t uuid[16];    // 626
    le16_t uuid_length;  // 642
    uint8_t reserved1[3452];
};
_Static_assert(sizeof(struct header_disk) == BLOCK_BYTES, "one block");
_Static_assert(offsetof(struct header_disk, uuid) == 626, "libblkid's offset");

static void encode_header(struct header_disk *header, const struct geometry *geometry)
{
    *header = (struct header_disk){.magic = "OracleCFS",
                                   .owner = BOOT_SIGNATURE_OWNER,
                                   .owner_length = le16_make(sizeof(BOOT_SIGNATURE_OWNER))};
    if (geometry == NULL)
        return;
    size_t length = strnlen(geometry->label, sizeof(header->label) - 1);
    memcpy(header->label, geometry->label, length);
    header->label_length = le16_make((uint16_t)length);
    memcpy(header->uuid, geometry->uuid, sizeof(header->uuid));
    header->uuid_length = le16_make(sizeof(header->uuid));
}

void boot_signature_encode(void *bytes, uint64_t block, const struct geometry *geometry)
{
    memset(bytes, 0, BLOCK_BYTES);
    if (block == PARTED_BLOCK)
        memcpy(bytes, parted_mark, sizeof(parted_mark));
    else if (block == HEADER_BLOCK)
        encode_header(bytes, geometry);
}

// Not by the magic, which wipefs and an older mkfs.lunfs erase.
static bool is_our_header(const uint8_t *area)
{
    const uint8_t *owner =
        area + (size_t)HEADER_BLOCK * BLOCK_BYTES + offsetof(struct header_disk, owner);
    return memcmp(owner, BOOT_SIGNATURE_OWNER, sizeof(BOOT_SIGNATURE_OWNER)) == 0;
}

static int write_block(struct block_device *device, struct scheduler *scheduler, uint64_t block,
                       const void *buffer)
{
    if (device->is_read_only)
        return -EROFS;
    int result = block_device_write(device, scheduler, block * BLOCK_BYTES, buffer, BLOCK_BYTES);
    return result != 0 ? result : block_device_flush(device, scheduler);
}

static int write_header(struct block_device *device, struct scheduler *scheduler,
                        const struct geometry *geometry)
{
    CLEANUP_FREE struct header_disk *header = block_buffer_new(BLOCK_BYTES);
    encode_header(header, geometry);
    return write_block(device, scheduler, HEADER_BLOCK, header);
}

int boot_signature_write(struct block_device *device, struct scheduler *scheduler,
                         const struct geometry *geometry)
{
    CLEANUP_FREE uint8_t *first = block_buffer_new(BLOCK_BYTES);
    memcpy(first, parted_mark, sizeof(parted_mark));
    int result = write_header(device, scheduler, geometry);
    return result != 0 ? result : write_block(device, scheduler, PARTED_BLOCK, first);
}

static bool is_zero(const uint8_t *bytes, size_t length)
{
    return bytes[0] == 0 && memcmp(bytes, bytes + 1, length - 1) == 0;
}

int boot_signature_refresh(struct block_device *device, struct scheduler *scheduler,
                           const struct geometry *geometry)
{
    CLEANUP_FREE uint8_t *area = block_buffer_new(AREA_BYTES);
    struct header_disk wanted;
    int result = block_device_read(device, scheduler, 0, area, AREA_BYTES);
    if (result != 0)
        return result;
    if (is_zero(area, AREA_BYTES))
        return boot_signature_write(device, scheduler, geometry);
    if (!is_our_header(area))
        return -EEXIST;
    encode_header(&wanted, geometry);
    if (memcmp(area + (size_t)HEADER_BLOCK * BLOCK_BYTES, &wanted, BLOCK_BYTES) == 0)
        return 0;
    return write_header(device, scheduler, geometry);
}

int boot_signature_wipe(struct block_device *device, struct scheduler *scheduler)
{
    CLEANUP_FREE uint8_t *area = block_buffer_new(AREA_BYTES);
    CLEANUP_FREE uint8_t *zeros = block_buffer_new(BLOCK_BYTES);
    int result = block_device_read(device, scheduler, 0, area, AREA_BYTES);
    if (result == 0 && memcmp(area, parted_mark, sizeof(parted_mark)) == 0)
        result = write_block(device, scheduler, PARTED_BLOCK, zeros);
    if (result == 0 && is_our_header(area))
        result = write_block(device, scheduler, HEADER_BLOCK, zeros);
    return result;
}
