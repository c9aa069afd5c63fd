// SPDX-License-Identifier: Apache-2.0
// A VMFS datastore with a VM, as tests/vmfs/builder.h makes it. The script is a byte that selects
// the version, and then changes: a sector among those that hold something, an offset, a length and
// the new bytes. Every file is listed, verified and read, and every disk's chain is followed. No
// read may leave the partition, and what verifies must be readable.
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/disk.h"
#include "hypervisor/storage/vmfs/walk.h"
#include "tests/fuzz/fuzz.h"
#include "tests/vmfs/builder.h"

enum { SECTOR_BYTES = 512, SECTORS_MAX = 256, VISITS_MAX = 32 };
// Verifying takes a step for each MiB that is mapped: seconds for the largest file.
#define VERIFIED_BYTES_MAX (UINT64_C(64) << 30)

enum { MARK_CHAIN_5, MARK_CHAIN_6, MARK_NOT_OPENED, MARK_BAD_FILE, MARK_ZEROES };
static const char *const marks[] = {
    "a snapshot chain on VMFS 5", "a snapshot chain on VMFS 6",  "a datastore that is refused",
    "a file that is refused",     "a range without stored data", NULL,
};

// Only the sectors that are not zero.
struct image {
    unsigned count;
    uint64_t offsets[SECTORS_MAX];
    uint8_t sectors[SECTORS_MAX][SECTOR_BYTES];
};

struct run {
    struct vmfs vmfs;
    unsigned visits;
    uint64_t marks;
};

static void write_image(void *context, uint64_t offset, const void *from, size_t bytes)
{
    struct image *image = context;
    const uint64_t heartbeats = 20 << 20;
    if (bytes == 12 && offset > heartbeats) // all but the first, or they would get most changes
        return;
    for (size_t done = 0, part; done < bytes; done += part) {
        uint64_t inside = (offset + done) % SECTOR_BYTES, start = offset + done - inside;
        part = bytes - done < SECTOR_BYTES - inside ? bytes - done : SECTOR_BYTES - inside;
        if (memory_is_zero((const char *)from + done, part))
            continue;
        unsigned i = 0;
        while (i < image->count && image->offsets[i] != start)
            i++;
        CHECK(i < SECTORS_MAX);
        image->count += i == image->count;
        image->offsets[i] = start;
        memcpy(image->sectors[i] + inside, (const char *)from + done, part);
    }
}

static int read_image(void *context, uint64_t offset, void *to, size_t bytes)
{
    const struct image *image = context;
    CHECK(offset <= BUILDER_PARTITION_BYTES && bytes <= BUILDER_PARTITION_BYTES - offset);
    memset(to, 0, bytes);
    for (unsigned i = 0; i < image->count; i++) {
        uint64_t start = image->offsets[i] > offset ? image->offsets[i] : offset;
        uint64_t end = image->offsets[i] + SECTOR_BYTES;
        end = end < offset + bytes ? end : offset + bytes;
        if (start < end)
            memcpy((char *)to + (start - offset), image->sectors[i] + (start - image->offsets[i]),
                   end - start);
    }
    return 0;
}

static bool read_content(const void *context, uint64_t offset, void *to, size_t bytes)
{
    (void)context;
    if (offset != 0 && offset != 2 << 20)
        return false;
    memset(to, 0, bytes);
    *(char *)to = 'x';
    return true;
}

static struct builder_entry add_extent(struct builder *builder, const char *name, uint64_t bytes,
                                       enum builder_style style)
{
    return builder_add_file(builder, name,
                            &(struct builder_content){bytes, style, false, read_content, NULL});
}

static void build(struct image *image, unsigned version)
{
    struct builder *builder =
        builder_new(&(struct builder_options){version, false, write_image, image});
    const struct builder_entry files[] = {
        builder_add_text(builder, "a.vmdk", BUILDER_FILE,
                         "CID=1\nRW 8192 VMFS \"a-flat\"\nRW 8192 FLAT \"../vm/b-flat\" 0\n"),
        builder_add_text(builder, "s.vmdk", BUILDER_FILE,
                         "parentFileNameHint=\"/vmfs/volumes/Store One/vm/a.vmdk\"\n"
                         "parentCID=1\nRW 16384 SESPARSE \"s-delta\"\n"),
        add_extent(builder, "a-flat", 4 << 20, BUILDER_LARGE),
        add_extent(builder, "b-flat", 4 << 20, BUILDER_DOUBLE),
        add_extent(builder, "s-delta", 400 << 20, BUILDER_THIN),
        add_extent(builder, "log", 5000, BUILDER_THIN),
    };
    const struct builder_entry directory =
        builder_add_directory(builder, "vm", files, sizeof(files) / sizeof(*files));
    builder_finish(builder, &directory, 1);
}

static bool use_file(struct run *run, struct vmfs_file *file)
{
    uint8_t bytes[600];
    uint64_t data_bytes, length;
    bool is_verified = file->bytes <= VERIFIED_BYTES_MAX && vmfs_file_verify(file, &data_bytes);
    CHECK(!is_verified || data_bytes <= file->bytes);
    for (uint64_t i = 0; i < 8 && file->bytes > 0; i++) {
        uint64_t offset = i == 7 ? file->bytes - 1 : file->bytes / 7 * i;
        uint64_t left = file->bytes - offset < sizeof(bytes) ? file->bytes - offset : sizeof(bytes);
        bool is_data;
        if (!vmfs_file_probe(file, offset, left, &is_data, &length) ||
            !vmfs_file_read(file, offset, bytes, left)) {
            CHECK(!is_verified);
            return false;
        }
        CHECK(length > 0 && length <= left && (is_data || memory_is_zero(bytes, length)));
        run->marks |= is_data ? 0 : 1u << MARK_ZEROES;
    }
    return is_verified;
}

static bool visit(void *context, const char *path, const struct vmfs_entry *entry)
{
    struct run *run = context;
    struct vmfs_disk disk;
    CLEANUP_VMFS_FILE struct vmfs_file *file = vmfs_file_open_inode(&run->vmfs, entry->address);
    if (file == NULL || !use_file(run, file))
        run->marks |= 1u << MARK_BAD_FILE;
    if (strstr(entry->name, ".vmdk") != NULL) {
        if (vmfs_disk_open(&disk, &run->vmfs, path, entry->name) && disk.image_count > 1)
            run->marks |= 1u << (run->vmfs.version == 5 ? MARK_CHAIN_5 : MARK_CHAIN_6);
        for (size_t i = 0; i < disk.file_count; i++)
            CHECK(strchr(disk.files[i].name, '/') == NULL && disk.files[i].name[0] != '.');
        vmfs_disk_close(&disk);
    }
    return ++run->visits < VISITS_MAX;
}

static bool skip(void *context)
{
    const struct run *run = context;
    CHECK(run->vmfs.error[0] != '\0');
    return true;
}

static void change(struct image *image, struct fuzz_script *script)
{
    while (script->left > 0) {
        uint8_t *sector = image->sectors[fuzz_take_byte(script) % image->count];
        size_t offset = fuzz_take_u16(script) % SECTOR_BYTES;
        size_t length = 1 + fuzz_take_byte(script) % 8;
        fuzz_take(script, sector + offset,
                  length < SECTOR_BYTES - offset ? length : SECTOR_BYTES - offset);
    }
}

static const struct image *original(unsigned index)
{
    static struct image images[2];
    if (images[index].count == 0)
        build(&images[index], 5 + index);
    return &images[index];
}

static uint64_t run_script(const uint8_t *bytes, size_t length)
{
    struct fuzz_script script = {bytes, length};
    struct run run = {0};
    CLEANUP_FREE struct image *image = memory_new(sizeof(*image));
    TEXT(hosts, 256);
    *image = *original(fuzz_take_byte(&script) % 2);
    change(image, &script);
    const struct vmfs_partition partition = {BUILDER_PARTITION_BYTES, read_image, image};
    if (vmfs_open(&run.vmfs, &partition) && vmfs_load(&run.vmfs)) {
        vmfs_heartbeats_describe(&run.vmfs, &hosts);
        vmfs_walk(&run.vmfs, "", &(struct vmfs_visitor){visit, skip, &run});
    } else {
        CHECK(run.vmfs.error[0] != '\0');
        run.marks |= 1u << MARK_NOT_OPENED;
    }
    vmfs_close(&run.vmfs);
    return run.marks;
}

// Of each version: the intact datastore, one without its signature, and one whose last inode but
// two, which is that of a file, has lost its own.
static size_t seed(unsigned number, uint8_t *bytes)
{
    const struct image *image = original(number % 2);
    unsigned sector = number < 4 ? 0 : image->count;
    for (unsigned inodes = 0; sector > 0 && inodes < 3;)
        inodes += memcmp(image->sectors[--sector], "\x01\x00\xc0\x10", 4) == 0;
    memset(bytes, 0, 6);
    bytes[0] = number % 2;
    bytes[1] = (uint8_t)sector;
    if (number >= 6)
        return 0;
    return number < 2 ? 1 : 6;
}

const struct fuzz_target fuzz_target = {"vmfs", run_script, seed, marks};
