// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/export/vmdk_stream.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <zlib.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/vmdk/format.h"
#include "vhd/vhd.h"

enum {
    SECTOR = 512,
    GRAIN_BYTES = VMDK_STREAM_GRAIN_BYTES,
    GRAINS = VMDK_HOSTED_TABLE_ENTRIES,
    SPAN_BYTES = GRAINS * GRAIN_BYTES, // of one table
    PACKED_BYTES = GRAIN_BYTES + 2 * SECTOR,
    THREADS_MAX = 8,
    HEADS = 255,
    TRACK_SECTORS = 63,
    CYLINDERS_MAX = 65535,
};

struct grain {
    bool is_hole;
    size_t packed_bytes; // with its marker and padding; 0: it is left out
    uint8_t plain[GRAIN_BYTES], packed[PACKED_BYTES];
};

struct stream {
    struct vhd_image *image;
    uint64_t disk_bytes;
    struct tar *tar;
    struct text *why;
    uint64_t offset;      // of the table's first grain
    struct grain *grains; // of one table
    atomic_size_t next;   // grain to compress
};

static uint64_t sectors_of(uint64_t bytes)
{
    return (bytes + SECTOR - 1) / SECTOR;
}

// --- grains --------------------------------------------------------------------------------------

// The first offset from `offset` on that may hold data, or `end`.
static int skip_holes(struct vhd_image *image, uint64_t *offset, uint64_t end)
{
    while (*offset < end) {
        struct vhd_image *holder;
        struct vhd_extent extent;
        uint64_t begin, ignored;
        int result = vhd_image_find(image, *offset, end - *offset, &holder, &extent);
        if (result == 0 && extent.source == VHD_SOURCE_FILE)
            result =
                vhd_file_find_data(vhd_image_file(holder), extent.file_offset, &begin, &ignored);
        if (result < 0 || (extent.source != VHD_SOURCE_FILE && extent.source != VHD_SOURCE_ZEROES))
            return result;
        if (extent.source == VHD_SOURCE_FILE && begin - extent.file_offset < extent.length) {
            *offset += begin - extent.file_offset;
            return 0;
        }
        *offset += extent.length;
    }
    return 0;
}

static int read_grains(struct stream *stream)
{
    uint64_t left = stream->disk_bytes - stream->offset;
    uint64_t end = stream->offset + (left < SPAN_BYTES ? left : SPAN_BYTES);
    for (size_t i = 0; i < GRAINS; i++) {
        stream->grains[i].is_hole = true;
        stream->grains[i].packed_bytes = 0;
    }
    for (uint64_t at = stream->offset; at < end; at += GRAIN_BYTES) {
        int result = skip_holes(stream->image, &at, end);
        if (result < 0 || at == end)
            return result;
        at -= at % GRAIN_BYTES;
        struct grain *grain = &stream->grains[(at - stream->offset) / GRAIN_BYTES];
        size_t bytes = end - at < GRAIN_BYTES ? end - at : GRAIN_BYTES;
        grain->is_hole = false;
        // The last grain is padded, but not the capacity, which would displace the backup GPT.
        memset(grain->plain + bytes, 0, GRAIN_BYTES - bytes);
        result = vhd_image_read(stream->image, at, grain->plain, bytes);
        if (result < 0)
            return result;
    }
    return 0;
}

static void *pack_grains(void *context)
{
    struct stream *stream = context;
    for (size_t i; (i = atomic_fetch_add(&stream->next, 1)) < GRAINS;) {
        struct grain *grain = &stream->grains[i];
        uLongf bytes = PACKED_BYTES - VMDK_GRAIN_HEAD_BYTES;
        if (grain->is_hole || memory_is_zero(grain->plain, GRAIN_BYTES))
            continue;
        CHECK(compress2(grain->packed + VMDK_GRAIN_HEAD_BYTES, &bytes, grain->plain, GRAIN_BYTES,
                        Z_BEST_SPEED) == Z_OK);
        const struct vmdk_marker_disk marker = {
            .sector = le64_make((stream->offset + i * GRAIN_BYTES) / SECTOR),
            .bytes = le32_make((uint32_t)bytes)};
        memcpy(grain->packed, &marker, VMDK_GRAIN_HEAD_BYTES);
        size_t used = VMDK_GRAIN_HEAD_BYTES + bytes;
        grain->packed_bytes = sectors_of(used) * SECTOR;
        memset(grain->packed + used, 0, grain->packed_bytes - used);
    }
    return NULL;
}

static void pack_in_parallel(struct stream *stream)
{
    pthread_t threads[THREADS_MAX - 1];
    long wanted = sysconf(_SC_NPROCESSORS_ONLN) - 1, started = 0;
    stream->next = 0;
    while (started < wanted && started < THREADS_MAX - 1 &&
           pthread_create(&threads[started], NULL, pack_grains, stream) == 0)
        started++;
    pack_grains(stream);
    while (started > 0)
        pthread_join(threads[--started], NULL);
}

// --- metadata ------------------------------------------------------------------------------------

// Where the next bytes go.
static bool locate(const struct stream *stream, le32_t *sector)
{
    uint64_t next = stream->tar->member_bytes / SECTOR;
    *sector = le32_make((uint32_t)next);
    if (next > UINT32_MAX)
        text_fail(stream->why, CODE_IMAGE,
                  "compressed it has more than 2 TiB, which a VMDK cannot hold");
    return next <= UINT32_MAX;
}

// `bytes` are whole sectors.
static bool put_marked(const struct stream *stream, enum vmdk_marker type, const void *from,
                       size_t bytes, le32_t *sector)
{
    uint8_t first[SECTOR] = {0};
    const struct vmdk_marker_disk marker = {.sector = le64_make(bytes / SECTOR),
                                            .type = le32_make(type)};
    memcpy(first, &marker, sizeof(marker));
    return tar_write(stream->tar, first, sizeof(first), stream->why) && locate(stream, sector) &&
           tar_write(stream->tar, from, bytes, stream->why);
}

// Skips the holes at stream->offset in one step, and writes the table that follows them. A table
// without grains is left out, and its entry stays 0.
static bool put_next_table(struct stream *stream, le32_t *directory)
{
    le32_t table[GRAINS] = {0};
    int result = skip_holes(stream->image, &stream->offset, stream->disk_bytes);
    if (result == 0 && stream->offset == stream->disk_bytes)
        return true;
    stream->offset -= stream->offset % SPAN_BYTES;
    if (result == 0)
        result = read_grains(stream);
    if (result < 0) {
        text_fail(stream->why, code_of_errno(result), "cannot read it: %s", error_text(result));
        return false;
    }
    pack_in_parallel(stream);
    for (size_t i = 0; i < GRAINS; i++) {
        const struct grain *grain = &stream->grains[i];
        if (grain->packed_bytes > 0 &&
            (!locate(stream, &table[i]) ||
             !tar_write(stream->tar, grain->packed, grain->packed_bytes, stream->why)))
            return false;
    }
    return memory_is_zero(table, sizeof(table)) ||
           put_marked(stream, VMDK_MARKER_TABLE, table, sizeof(table),
                      &directory[stream->offset / SPAN_BYTES]);
}

static struct vmdk_hosted_disk make_header(uint64_t sectors, uint64_t directory)
{
    struct vmdk_hosted_disk header = {.magic = le32_make(VMDK_HOSTED_MAGIC),
                                      .version = le32_make(VMDK_STREAM_VERSION),
                                      .flags = le32_make(VMDK_HOSTED_HAS_LINE_ENDS |
                                                         VMDK_HOSTED_IS_COMPRESSED |
                                                         VMDK_HOSTED_HAS_MARKERS),
                                      .capacity = le64_make(sectors),
                                      .grain = le64_make(GRAIN_BYTES / SECTOR),
                                      .descriptor = le64_make(1),
                                      .descriptor_size = le64_make(2),
                                      .table_entries = le32_make(GRAINS),
                                      .directory = le64_make(directory),
                                      .first_grain = le64_make(GRAIN_BYTES / SECTOR),
                                      .compression = le16_make(VMDK_HOSTED_DEFLATE)};
    memcpy(header.line_ends, VMDK_HOSTED_LINE_ENDS, sizeof(header.line_ends));
    return header;
}

static bool put_front(const struct stream *stream, const char *name)
{
    uint64_t sectors = sectors_of(stream->disk_bytes), cylinders = sectors / HEADS / TRACK_SECTORS;
    const struct vmdk_hosted_disk header = make_header(sectors, VMDK_DIRECTORY_AT_END);
    CLEANUP_FREE char *front = memory_new(GRAIN_BYTES);
    struct text descriptor;
    memcpy(front, &header, sizeof(header));
    text_init(&descriptor, front + SECTOR, le64_get(header.descriptor_size) * SECTOR);
    text_add(&descriptor,
             "# Disk DescriptorFile\nversion=1\nCID=%08" PRIx32 "\nparentCID=ffffffff\n"
             "createType=\"streamOptimized\"\n\n# Extent description\nRW %" PRIu64
             " SPARSE \"%s\"\n\n# The Disk Data Base\n#DDB\n\nddb.adapterType = \"lsilogic\"\n"
             "ddb.geometry.cylinders = \"%" PRIu64 "\"\nddb.geometry.heads = \"%d\"\n"
             "ddb.geometry.sectors = \"%d\"\nddb.virtualHWVersion = \"4\"\n",
             crc32c((uint32_t)clock_now_ns(CLOCK_REALTIME), name, strlen(name)) >> 1, sectors, name,
             cylinders < CYLINDERS_MAX ? cylinders : CYLINDERS_MAX, HEADS, TRACK_SECTORS);
    return tar_write(stream->tar, front, GRAIN_BYTES, stream->why);
}

static bool put_end(const struct stream *stream, const le32_t *directory, size_t bytes)
{
    le32_t sector;
    if (!put_marked(stream, VMDK_MARKER_DIRECTORY, directory, bytes, &sector))
        return false;
    const struct vmdk_hosted_disk footer =
        make_header(sectors_of(stream->disk_bytes), le32_get(sector));
    return put_marked(stream, VMDK_MARKER_FOOTER, &footer, sizeof(footer), &sector) &&
           put_marked(stream, VMDK_MARKER_END, NULL, 0, &sector);
}

bool vmdk_stream_write(struct vhd_image *image, const char *name, struct tar *tar, struct text *why)
{
    struct progress progress;
    CLEANUP_FREE struct grain *grains = memory_new(GRAINS * sizeof(*grains));
    struct stream stream = {.image = image,
                            .disk_bytes = vhd_image_map(image)->size_bytes,
                            .tar = tar,
                            .why = why,
                            .grains = grains};
    uint64_t tables = (stream.disk_bytes + SPAN_BYTES - 1) / SPAN_BYTES;
    size_t directory_bytes = sectors_of(tables * sizeof(le32_t)) * SECTOR;
    CLEANUP_FREE le32_t *directory = memory_new(directory_bytes + 1);
    bool is_put = put_front(&stream, name);
    progress_init(&progress);
    progress_begin(&progress, name, "B");
    for (; stream.offset < stream.disk_bytes && is_put; stream.offset += SPAN_BYTES) {
        progress_update(&progress, clock_now_ns(CLOCK_MONOTONIC), stream.offset, stream.disk_bytes);
        is_put = put_next_table(&stream, directory);
    }
    progress_clear(&progress);
    return is_put && put_end(&stream, directory, directory_bytes);
}
