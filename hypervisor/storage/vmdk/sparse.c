// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmdk/sparse.h"

#include <inttypes.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/vmdk/format.h"

enum {
    SECTOR = VMDK_SECTOR_BYTES,
    GRAIN_MAX = 1 << 21,
    DIRECTORY_ENTRIES_MAX = 1 << 25,
    HOSTED_VERSION_MAX = 3,
};

union header {
    le32_t magic;
    struct vmdk_hosted_disk hosted;
    struct vmdk_cowd_disk cowd;
    struct vmdk_se_disk se;
};

// One extent while it is loaded. Positions and sizes are in sectors.
struct sparse {
    struct vmdk_image *image;
    struct vhd_file *file;
    uint64_t start_bytes, bytes; // in the image
    struct text *why;

    bool is_se, has_zero_grains;
    uint64_t capacity, grain, table_entries, directory, directory_entries;
    uint64_t header_end;     // no table or grain lies before it
    uint64_t tables, grains; // SEsparse: where their indices count from
};

static bool is_damaged(const struct sparse *sparse, const char *what)
{
    text_fail(sparse->why, CODE_IMAGE, "%s is damaged or incomplete: %s", sparse->file->name, what);
    return false;
}

static bool is_unknown(const struct sparse *sparse, const char *what, uint64_t value)
{
    text_fail(sparse->why, CODE_IMAGE,
              "%s is damaged, or of a newer format: it has the unknown %s 0x%" PRIx64
              "; clone the disk in VMware, or delete its snapshots there",
              sparse->file->name, what, value);
    return false;
}

static bool is_inside(const struct vhd_file *file, uint64_t sector, uint64_t bytes)
{
    return sector <= file->size_bytes / SECTOR && bytes <= file->size_bytes - sector * SECTOR;
}

static bool read_at(const struct sparse *sparse, uint64_t sector, void *to, size_t bytes)
{
    if (!is_inside(sparse->file, sector, bytes))
        return is_damaged(sparse, "it refers to a header or table beyond the end of its file");
    int result = vhd_file_read(sparse->file, sector * SECTOR, to, bytes);
    return result == 0 || vmdk_fail_to_read(sparse->file, result, sparse->why);
}

// --- headers -------------------------------------------------------------------------------------

static bool read_header(const struct sparse *sparse, union header *header)
{
    return read_at(sparse, 0, header, SECTOR) && (le32_get(header->magic) != VMDK_COWD_MAGIC ||
                                                  read_at(sparse, 0, header, sizeof(header->cowd)));
}

static bool take_hosted(struct sparse *sparse, const struct vmdk_hosted_disk *header)
{
    uint32_t flags = le32_get(header->flags);
    if (le32_get(header->version) > HOSTED_VERSION_MAX)
        return is_unknown(sparse, "version", le32_get(header->version));
    if ((flags & VMDK_HOSTED_NEEDED_BITS) != 0)
        return is_unknown(sparse, "flags", flags);
    if (le16_get(header->compression) != 0)
        return is_unknown(sparse, "compression", le16_get(header->compression));
    if ((flags & VMDK_HOSTED_HAS_LINE_ENDS) != 0 &&
        memcmp(header->line_ends, VMDK_HOSTED_LINE_ENDS, sizeof(header->line_ends)) != 0)
        return is_damaged(sparse, "it was transferred as text");
    sparse->has_zero_grains = (flags & VMDK_HOSTED_HAS_ZERO_GRAINS) != 0;
    sparse->capacity = le64_get(header->capacity);
    sparse->grain = le64_get(header->grain);
    sparse->table_entries = le32_get(header->table_entries);
    sparse->directory = le64_get(header->directory);
    sparse->directory_entries = DIRECTORY_ENTRIES_MAX;
    sparse->header_end = VMDK_ENTRY_ZERO + 1;
    return (sparse->table_entries > 0 && sparse->table_entries <= VMDK_HOSTED_TABLE_ENTRIES) ||
           is_unknown(sparse, "table size", sparse->table_entries);
}

static bool take_cowd(struct sparse *sparse, const struct vmdk_cowd_disk *header)
{
    if (le32_get(header->version) != 1)
        return is_unknown(sparse, "version", le32_get(header->version));
    if ((le32_get(header->flags) & ~(uint32_t)VMDK_COWD_FLAGS) != 0)
        return is_unknown(sparse, "flags", le32_get(header->flags));
    sparse->has_zero_grains = true; // as dissect.hypervisor reads it; sector 1 is in the header
    sparse->capacity = le32_get(header->capacity);
    sparse->grain = le32_get(header->grain);
    sparse->table_entries = VMDK_COWD_TABLE_ENTRIES;
    sparse->directory = le32_get(header->directory);
    sparse->directory_entries = le32_get(header->directory_entries);
    sparse->header_end = sizeof(*header) / SECTOR;
    return true;
}

// While the flag is set, the tables lack what the guest has written last.
static bool verify_se_closed(const struct sparse *sparse, const struct vmdk_se_disk *header)
{
    struct vmdk_se_volatile_disk state;
    if (!read_at(sparse, le64_get(header->volatile_header), &state, sizeof(state)))
        return false;
    if (le64_get(state.magic) != VMDK_SE_VOLATILE_MAGIC ||
        !memory_is_zero(state.padding, sizeof(state.padding)))
        return is_damaged(sparse, "invalid volatile header");
    if (le64_get(state.needs_replay) == 0)
        return true;
    text_fail(sparse->why, CODE_FILE_IN_USE,
              "%s has an unfinished journal, so its VM is running or has crashed; shut the VM down "
              "on ESXi, after starting it if need be",
              sparse->file->name);
    return false;
}

static bool take_se(struct sparse *sparse, const struct vmdk_se_disk *header)
{
    uint64_t variant = le64_get(header->variant), size = le64_get(header->directory_size);
    if (le64_get(header->magic) != VMDK_SE_MAGIC || le64_get(header->version) != VMDK_SE_VERSION)
        return is_unknown(sparse, "version", le64_get(header->version));
    if (le64_get(header->flags) != 0)
        return is_unknown(sparse, "flags", le64_get(header->flags));
    if (variant != 0 && variant != VMDK_SE_ESXI_8)
        return is_unknown(sparse, "value at byte 48", variant);
    if (le64_get(header->grain) != VMDK_SE_GRAIN)
        return is_unknown(sparse, "grain size", le64_get(header->grain));
    if (le64_get(header->table_size) != VMDK_SE_TABLE_SIZE)
        return is_unknown(sparse, "table size", le64_get(header->table_size));
    if (!memory_is_zero(header->reserved, sizeof(header->reserved)) ||
        !memory_is_zero(header->padding, sizeof(header->padding)))
        return is_damaged(sparse, "reserved bytes of its header are set");
    sparse->is_se = true;
    sparse->capacity = le64_get(header->capacity);
    sparse->grain = VMDK_SE_GRAIN;
    sparse->table_entries = VMDK_SE_TABLE_ENTRIES;
    sparse->directory = le64_get(header->directory);
    sparse->directory_entries =
        size < DIRECTORY_ENTRIES_MAX ? size * (SECTOR / sizeof(le64_t)) : DIRECTORY_ENTRIES_MAX;
    sparse->header_end = 1;
    sparse->tables = le64_get(header->tables);
    sparse->grains = le64_get(header->grains);
    if (sparse->tables > UINT64_MAX / 4 || sparse->grains > UINT64_MAX / 4)
        return is_damaged(sparse, "invalid header");
    return verify_se_closed(sparse, header);
}

static bool take_header(struct sparse *sparse)
{
    union header header;
    if (!read_header(sparse, &header))
        return false;
    uint32_t magic = le32_get(header.magic);
    if (!(magic == VMDK_HOSTED_MAGIC ? take_hosted(sparse, &header.hosted)
          : magic == VMDK_COWD_MAGIC ? take_cowd(sparse, &header.cowd)
          : magic == VMDK_SE_MAGIC   ? take_se(sparse, &header.se)
                                     : is_damaged(sparse, "it is not a sparse extent")))
        return false;
    if (sparse->grain == 0 || sparse->grain > GRAIN_MAX)
        return is_unknown(sparse, "grain size", sparse->grain);
    return sparse->capacity >= sparse->bytes / SECTOR ||
           is_damaged(sparse, "it is smaller than its descriptor says");
}

bool vmdk_sparse_is_compressed(struct vhd_file *file)
{
    union header header;
    TEXT(ignored, 1); // opening the image reports a bad header
    return read_header(&(struct sparse){.file = file, .why = &ignored}, &header) &&
           le32_get(header.magic) == VMDK_HOSTED_MAGIC &&
           (le16_get(header.hosted.compression) == VMDK_HOSTED_DEFLATE ||
            le64_get(header.hosted.directory) == VMDK_DIRECTORY_AT_END);
}

bool vmdk_sparse_is_open(struct vhd_file *file)
{
    union header header;
    struct vmdk_se_volatile_disk state;
    TEXT(ignored, 1); // opening the image reports a bad header
    const struct sparse sparse = {.file = file, .why = &ignored};
    if (!read_header(&sparse, &header))
        return false;
    if (le32_get(header.magic) == VMDK_HOSTED_MAGIC)
        return header.hosted.is_open != 0;
    if (le32_get(header.magic) == VMDK_COWD_MAGIC)
        return le32_get(header.cowd.is_open) != 0;
    return le32_get(header.magic) == VMDK_SE_MAGIC &&
           read_at(&sparse, le64_get(header.se.volatile_header), &state, sizeof(state)) &&
           le64_get(state.needs_replay) != 0;
}

// --- tables --------------------------------------------------------------------------------------

static size_t entry_bytes(const struct sparse *sparse)
{
    return sparse->is_se ? sizeof(le64_t) : sizeof(le32_t);
}

static uint64_t entry_at(const struct sparse *sparse, const void *entries, uint64_t index)
{
    return sparse->is_se ? le64_get(((const le64_t *)entries)[index])
                         : le32_get(((const le32_t *)entries)[index]);
}

// `entry` is not 0, and its grain is at `offset` of the extent.
static bool add_grain(const struct sparse *sparse, uint64_t entry, uint64_t offset)
{
    struct vmdk_run run = {.offset = sparse->start_bytes + offset, .bytes = sparse->grain * SECTOR};
    uint64_t type = entry >> 60, sector = entry;
    if (run.bytes > sparse->bytes - offset)
        run.bytes = sparse->bytes - offset;
    // What the guest has unmapped reads as zeroes on ESXi, whatever the parent holds.
    if (sparse->is_se ? type == VMDK_SE_UNMAPPED || type == VMDK_SE_ZERO
                      : entry == VMDK_ENTRY_ZERO && sparse->has_zero_grains)
        return vmdk_image_add_run(sparse->image, run, sparse->why);
    if (sparse->is_se && type != VMDK_SE_STORED)
        return is_unknown(sparse, "table entry", entry);
    if (sparse->is_se) {
        uint64_t index = (entry & ((UINT64_C(1) << 48) - 1)) << 12 | (entry >> 48 & 0xfff);
        sector = sparse->grains + index * VMDK_SE_GRAIN;
    }
    if (sector < sparse->header_end)
        return is_damaged(sparse, "it has data inside its header");
    if (!is_inside(sparse->file, sector, run.bytes))
        return is_damaged(sparse, "it refers to data beyond the end of its file");
    run.file = sparse->file;
    run.file_offset = sector * SECTOR;
    return vmdk_image_add_run(sparse->image, run, sparse->why);
}

// `entry` is the directory's, and not 0. `table` is a buffer.
static bool add_table(const struct sparse *sparse, uint64_t entry, uint64_t offset, void *table)
{
    uint64_t sector = entry, grain_bytes = sparse->grain * SECTOR;
    if (sparse->is_se && entry >> 32 != VMDK_SE_HAS_TABLE)
        return is_unknown(sparse, "directory entry", entry);
    if (sparse->is_se)
        sector = sparse->tables + (entry & UINT32_MAX) * VMDK_SE_TABLE_SIZE;
    if (sector < sparse->header_end)
        return is_damaged(sparse, "it has a table inside its header");
    if (!read_at(sparse, sector, table, sparse->table_entries * entry_bytes(sparse)))
        return false;
    for (uint64_t i = 0; i < sparse->table_entries && offset < sparse->bytes; i++) {
        uint64_t grain = entry_at(sparse, table, i);
        if (grain != 0 && !add_grain(sparse, grain, offset))
            return false;
        offset += grain_bytes;
    }
    return true;
}

bool vmdk_sparse_load(struct vmdk_image *image, const struct vmdk_extent *extent, uint64_t start,
                      struct text *why)
{
    struct sparse sparse = {.image = image,
                            .file = extent->file,
                            .start_bytes = start,
                            .bytes = extent->bytes,
                            .why = why};
    if (!take_header(&sparse))
        return false;
    uint64_t span_bytes = sparse.table_entries * sparse.grain * SECTOR;
    uint64_t count = extent->bytes / span_bytes + (extent->bytes % span_bytes != 0);
    size_t table_bytes = sparse.table_entries * entry_bytes(&sparse);
    if (count > sparse.directory_entries || count > DIRECTORY_ENTRIES_MAX ||
        sparse.directory == 0 ||
        !is_inside(sparse.file, sparse.directory, count * entry_bytes(&sparse)))
        return is_damaged(&sparse, "its grain directory does not cover the disk");
    CLEANUP_FREE void *directory = memory_new(count * entry_bytes(&sparse) + 1);
    CLEANUP_FREE void *table = memory_new(table_bytes);
    if (!read_at(&sparse, sparse.directory, directory, count * entry_bytes(&sparse)))
        return false;
    // This bounds time and memory by the size of the file, even if all entries name one table.
    uint64_t tables_left = sparse.file->size_bytes / table_bytes;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t entry = entry_at(&sparse, directory, i);
        if (entry != 0 && tables_left-- == 0)
            return is_damaged(&sparse, "it lists more tables than its file holds");
        if (entry != 0 && !add_table(&sparse, entry, i * span_bytes, table))
            return false;
    }
    return true;
}
