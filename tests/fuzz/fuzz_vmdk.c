// SPDX-License-Identifier: Apache-2.0
// A sparse extent of a VMware disk. The input is its beginning, and zeroes follow. What loads must
// lie inside the disk and the file, in ascending order.
#include <zlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmdk/format.h"
#include "hypervisor/storage/vmdk/sparse.h"
#include "hypervisor/storage/vmdk/stream.h"
#include "tests/fuzz/fuzz.h"

enum { FILE_BYTES = 1 << 20, DISK_SECTORS = 100003, SECTOR = VMDK_SECTOR_BYTES };
enum { MARK_HOSTED, MARK_COWD, MARK_SE, MARK_ZEROES, MARK_REFUSED, MARK_STREAM };
static const char *const marks[] = {
    "data of a hosted extent",
    "data of a vmfsSparse extent",
    "data of an SEsparse extent",
    "a range that reads as zero",
    "an extent that is refused",
    "a compressed grain",
    NULL,
};

struct input {
    struct vhd_file file; // first
    const uint8_t *bytes;
    size_t length;
};

static int read_input(struct vhd_file *file, uint64_t offset, void *buffer, size_t length)
{
    const struct input *input = (const struct input *)file;
    memset(buffer, 0, length);
    if (offset < input->length)
        memcpy(buffer, input->bytes + offset,
               length < input->length - offset ? length : input->length - offset);
    return 0;
}

static uint64_t walk(const struct vmdk_chain *chain, unsigned kind)
{
    struct vmdk_run run;
    uint64_t reached = 0, size = chain->images->bytes;
    for (uint64_t offset = 0; offset < size; offset += run.bytes) {
        bool is_defined = vmdk_chain_find(chain, 0, 1, offset, &run);
        CHECK(run.bytes > 0 && run.bytes <= size - offset);
        CHECK(run.file == NULL ||
              (run.file_offset <= FILE_BYTES && run.bytes <= FILE_BYTES - run.file_offset));
        if (is_defined)
            reached |= 1u << (run.file != NULL ? kind : MARK_ZEROES);
    }
    return reached;
}

static uint64_t read_stream(const struct vmdk_image *image)
{
    uint8_t last;
    const struct vmdk_run *run = image->runs;
    bool is_read = image->run_count > 0 &&
                   vhd_file_read(run->file, run->file_offset + run->bytes - 1, &last, 1) == 0;
    return 1u << (is_read ? MARK_STREAM : MARK_REFUSED);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    static const struct vhd_file_operations operations = {.read = read_input};
    struct input input = {{.operations = &operations, .size_bytes = FILE_BYTES}, bytes, length};
    CLEANUP_VMDK_CHAIN struct vmdk_chain chain = {0};
    TEXT(why, 512);
    if (vmdk_stream_load(&input.file, &chain))
        return read_stream(chain.images);
    vmdk_image_add_extent(
        vmdk_chain_add_parent(&chain, "input", 0, 0),
        (struct vmdk_extent){.file = &input.file, .bytes = (uint64_t)DISK_SECTORS * SECTOR});
    vmdk_image_find_open(chain.images);
    if (vmdk_chain_is_readable(&chain) && vmdk_chain_load(&chain, 0, 1, &why))
        return walk(&chain, *bytes == 'K' ? MARK_HOSTED : *bytes == 'C' ? MARK_COWD : MARK_SE);
    return 1u << MARK_REFUSED;
}

static size_t seed_stream(struct vmdk_hosted_disk header, uint8_t (*sectors)[SECTOR])
{
    static const uint8_t grain[VMDK_STREAM_GRAIN_BYTES];
    uLongf packed = UINT8_MAX;
    header.flags = le32_make(VMDK_HOSTED_IS_COMPRESSED | VMDK_HOSTED_HAS_MARKERS);
    header.compression = le16_make(VMDK_HOSTED_DEFLATE);
    memcpy(header.line_ends, VMDK_HOSTED_LINE_ENDS, sizeof(header.line_ends));
    memcpy(sectors[0], &header, sizeof(header));
    CHECK(compress(sectors[2] + VMDK_GRAIN_HEAD_BYTES, &packed, grain, sizeof(grain)) == Z_OK);
    sectors[2][offsetof(struct vmdk_marker_disk, bytes)] = (uint8_t)packed;
    sectors[4][0] = 5;
    sectors[5][0] = 2;
    return 6 * sizeof(*sectors);
}

// Each has its directory in sector 4, and a table in sector 5.
static size_t seed(unsigned number, uint8_t *bytes)
{
    const struct vmdk_hosted_disk hosted = {.magic = le32_make(VMDK_HOSTED_MAGIC),
                                            .flags = le32_make(VMDK_HOSTED_HAS_ZERO_GRAINS),
                                            .capacity = le64_make(DISK_SECTORS),
                                            .grain = le64_make(128),
                                            .table_entries = le32_make(VMDK_HOSTED_TABLE_ENTRIES),
                                            .directory = le64_make(4)};
    const struct vmdk_cowd_disk cowd = {.magic = le32_make(VMDK_COWD_MAGIC),
                                        .version = le32_make(1),
                                        .capacity = le32_make(DISK_SECTORS),
                                        .grain = le32_make(1),
                                        .directory = le32_make(4),
                                        .directory_entries = le32_make(25)};
    const struct vmdk_se_disk se = {.magic = le64_make(VMDK_SE_MAGIC),
                                    .version = le64_make(VMDK_SE_VERSION),
                                    .capacity = le64_make(DISK_SECTORS),
                                    .grain = le64_make(VMDK_SE_GRAIN),
                                    .table_size = le64_make(VMDK_SE_TABLE_SIZE),
                                    .volatile_header = le64_make(1),
                                    .directory = le64_make(4),
                                    .directory_size = le64_make(1),
                                    .tables = le64_make(5),
                                    .grains = le64_make(128)};
    uint8_t(*sectors)[SECTOR] = (void *)bytes;
    memset(bytes, 0, FUZZ_INPUT_BYTES_MAX);
    if (number == MARK_SE + 2)
        return seed_stream(hosted, sectors);
    if (number == MARK_SE) {
        const le64_t entries[] = {le64_make(UINT64_C(3) << 60), le64_make(UINT64_C(1) << 60)};
        memcpy(bytes, &se, sizeof(se));
        memcpy(sectors[1], &se.magic, sizeof(se.magic));
        sectors[1][0] = 0xfe;
        sectors[1][1] = 0xca;
        memcpy(sectors[4], &entries[1], sizeof(entries[1]));
        memcpy(sectors[5], entries, sizeof(entries));
    } else if (number < MARK_SE) {
        memcpy(bytes, number == MARK_HOSTED ? (const void *)&hosted : &cowd, SECTOR);
        sectors[4][0] = 5;
        sectors[5][0] = 128;
    }
    return number <= MARK_SE ? (size_t)(sectors[6] - bytes) : number == MARK_SE + 1 ? 1 : 0;
}

const struct fuzz_target fuzz_target = {"vmdk", run, seed, marks};
