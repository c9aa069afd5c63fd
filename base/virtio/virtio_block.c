// SPDX-License-Identifier: Apache-2.0
#include "base/virtio/virtio_block.h"

#include <linux/virtio_blk.h>
#include <string.h>

#include "base/block/block_device.h"

enum { DISCARD_SECTORS_MAX = 1 << 22 }; // 2 GiB at once: the core does it in one go
enum { SEGMENTS_OFFERED = 126 };        // with header and status they fit a ring of 128 entries

// --- the ends of a chain -----------------------------------------------------------------------

// Moves `length` bytes from the front of the vectors to `bytes`. False: there are not so many.
static bool take_front(struct iovec **vectors, unsigned *count, void *bytes, size_t length)
{
    uint8_t *to = bytes;
    while (length > 0) {
        if (*count == 0)
            return false;
        struct iovec *first = *vectors;
        size_t part = first->iov_len < length ? first->iov_len : length;
        memcpy(to, first->iov_base, part);
        to += part;
        length -= part;
        first->iov_base = (uint8_t *)first->iov_base + part;
        first->iov_len -= part;
        if (first->iov_len == 0) {
            (*vectors)++;
            (*count)--;
        }
    }
    return true;
}

// The last byte of the vectors, which they lose.
static uint8_t *take_status(struct iovec *vectors, unsigned *count)
{
    if (*count == 0)
        return NULL;
    struct iovec *last = &vectors[*count - 1];
    uint8_t *status = (uint8_t *)last->iov_base + last->iov_len - 1;
    if (--last->iov_len == 0)
        (*count)--;
    return status;
}

static uint64_t length_of(const struct iovec *vectors, unsigned count)
{
    uint64_t length = 0;
    for (unsigned i = 0; i < count; i++)
        length += vectors[i].iov_len;
    return length;
}

// --- kinds -------------------------------------------------------------------------------------

static void answer(struct virtio_block_request *request, uint8_t status)
{
    request->kind = VIRTIO_BLOCK_ANSWERED;
    request->answer = status;
}

// False: not all of the range is on the disk.
static bool place(const struct virtio_block_disk *disk, struct virtio_block_request *request,
                  uint64_t sector, uint64_t length)
{
    uint64_t size_bytes = __atomic_load_n(&disk->size_bytes, __ATOMIC_RELAXED);
    request->offset = sector * VIRTIO_BLOCK_SECTOR_BYTES;
    request->length = length;
    return sector <= size_bytes / VIRTIO_BLOCK_SECTOR_BYTES &&
           length <= size_bytes - request->offset && length % VIRTIO_BLOCK_SECTOR_BYTES == 0;
}

static void decode_data(const struct virtio_block_disk *disk, struct virtio_block_request *request,
                        uint64_t sector)
{
    uint64_t length = length_of(request->vectors, request->vector_count);
    if (!place(disk, request, sector, length))
        answer(request, VIRTIO_BLK_S_IOERR);
}

static void decode_range(const struct virtio_block_disk *disk, struct virtio_block_request *request)
{
    struct virtio_blk_discard_write_zeroes range;
    uint64_t length = length_of(request->vectors, request->vector_count);
    if (length != sizeof(range) ||
        !take_front(&request->vectors, &request->vector_count, &range, sizeof(range))) {
        answer(request, VIRTIO_BLK_S_UNSUPP); // one range is what the configuration offers
        return;
    }
    uint32_t flags = range.flags;
    uint32_t count = range.num_sectors;
    request->may_unmap = (flags & VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP) != 0;
    bool is_known = (flags & ~VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP) == 0 &&
                    (request->kind == VIRTIO_BLOCK_ZERO || flags == 0);
    if (!is_known)
        answer(request, VIRTIO_BLK_S_UNSUPP);
    else if (count > DISCARD_SECTORS_MAX ||
             !place(disk, request, range.sector, (uint64_t)count * VIRTIO_BLOCK_SECTOR_BYTES))
        answer(request, VIRTIO_BLK_S_IOERR);
}

static void tell_serial(const struct virtio_block_disk *disk, struct virtio_block_request *request)
{
    size_t done = 0;
    for (unsigned i = 0; i < request->vector_count && done < sizeof(disk->serial); i++) {
        size_t rest = sizeof(disk->serial) - done;
        size_t part = request->vectors[i].iov_len < rest ? request->vectors[i].iov_len : rest;
        memcpy(request->vectors[i].iov_base, disk->serial + done, part);
        done += part;
    }
    request->written = (uint32_t)done;
    answer(request, VIRTIO_BLK_S_OK);
}

static const struct {
    uint32_t type;
    enum virtio_block_kind kind;
    bool changes;
} kinds[] = {
    {VIRTIO_BLK_T_IN, VIRTIO_BLOCK_READ, false},
    {VIRTIO_BLK_T_OUT, VIRTIO_BLOCK_WRITE, true},
    {VIRTIO_BLK_T_FLUSH, VIRTIO_BLOCK_FLUSH, false},
    {VIRTIO_BLK_T_DISCARD, VIRTIO_BLOCK_DISCARD, true},
    {VIRTIO_BLK_T_WRITE_ZEROES, VIRTIO_BLOCK_ZERO, true},
};

static bool is_lacking(const struct virtio_block_disk *disk, enum virtio_block_kind kind)
{
    return (kind == VIRTIO_BLOCK_DISCARD && disk->lacks_discards) ||
           (kind == VIRTIO_BLOCK_ZERO && disk->lacks_zeros);
}

static void decode_kind(const struct virtio_block_disk *disk, struct virtio_block_request *request,
                        uint32_t type, uint64_t sector)
{
    if (type == VIRTIO_BLK_T_GET_ID) {
        tell_serial(disk, request);
        return;
    }
    for (unsigned i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (kinds[i].type != type)
            continue;
        request->kind = kinds[i].kind;
        if (kinds[i].changes && disk->is_read_only)
            answer(request, VIRTIO_BLK_S_IOERR);
        else if (is_lacking(disk, request->kind))
            answer(request, VIRTIO_BLK_S_UNSUPP);
        else if (request->kind == VIRTIO_BLOCK_READ || request->kind == VIRTIO_BLOCK_WRITE)
            decode_data(disk, request, sector);
        else if (request->kind != VIRTIO_BLOCK_FLUSH)
            decode_range(disk, request);
        return;
    }
    answer(request, VIRTIO_BLK_S_UNSUPP);
}

const char *virtio_block_decode(const struct virtio_block_disk *disk, struct virtio_chain *chain,
                                struct virtio_block_request *request)
{
    struct iovec *readable = chain->vectors, *writable = chain->vectors + chain->readable_count;
    unsigned readable_count = chain->readable_count, writable_count = chain->writable_count;
    struct virtio_blk_outhdr header;
    *request = (struct virtio_block_request){0};
    request->status = take_status(writable, &writable_count);
    if (request->status == NULL)
        return "a request has no status buffer";
    if (!take_front(&readable, &readable_count, &header, sizeof(header)))
        return "a request is shorter than its header";
    uint32_t type = header.type;
    bool is_to_guest = type == VIRTIO_BLK_T_IN || type == VIRTIO_BLK_T_GET_ID;
    request->vectors = is_to_guest ? writable : readable;
    request->vector_count = is_to_guest ? writable_count : readable_count;
    decode_kind(disk, request, type, header.sector);
    return NULL;
}

// --- what the guest sees -----------------------------------------------------------------------

uint64_t virtio_block_features(const struct virtio_block_disk *disk)
{
    uint64_t features = UINT64_C(1) << VIRTIO_BLK_F_SEG_MAX | UINT64_C(1) << VIRTIO_BLK_F_BLK_SIZE |
                        UINT64_C(1) << VIRTIO_BLK_F_FLUSH | UINT64_C(1) << VIRTIO_BLK_F_TOPOLOGY |
                        UINT64_C(1) << VIRTIO_BLK_F_MQ;
    if (disk->is_read_only)
        return features | UINT64_C(1) << VIRTIO_BLK_F_RO;
    return features | (uint64_t)!disk->lacks_discards << VIRTIO_BLK_F_DISCARD |
           (uint64_t)!disk->lacks_zeros << VIRTIO_BLK_F_WRITE_ZEROES;
}

// Sectors of 512 bytes whatever the LUN has: an image must look the same on every LUN. Those of a
// VHDX, and of a LUN that is the disk, are their own: partition tables count in them. The volume's
// blocks are what the guest should align to.
void virtio_block_config(const struct virtio_block_disk *disk,
                         uint8_t config[VIRTIO_BLOCK_CONFIG_BYTES])
{
    _Static_assert(offsetof(struct virtio_blk_config, max_secure_erase_sectors) ==
                       VIRTIO_BLOCK_CONFIG_BYTES,
                   "config");
    uint32_t sector_bytes =
        disk->sector_bytes != 0 ? disk->sector_bytes : VIRTIO_BLOCK_SECTOR_BYTES;
    struct virtio_blk_config all = {
        .capacity = disk->size_bytes / VIRTIO_BLOCK_SECTOR_BYTES,
        .seg_max = SEGMENTS_OFFERED,
        .blk_size = sector_bytes,
        .physical_block_exp = (uint8_t)__builtin_ctz(BLOCK_BYTES / sector_bytes),
        .min_io_size = (uint16_t)(BLOCK_BYTES / sector_bytes),
        .num_queues = disk->queue_count,
        .max_discard_sectors = DISCARD_SECTORS_MAX,
        .max_discard_seg = 1,
        .discard_sector_alignment = BLOCK_BYTES / VIRTIO_BLOCK_SECTOR_BYTES,
        .max_write_zeroes_sectors = DISCARD_SECTORS_MAX,
        .max_write_zeroes_seg = 1,
        .write_zeroes_may_unmap = 1,
    };
    memcpy(config, &all, VIRTIO_BLOCK_CONFIG_BYTES);
}
