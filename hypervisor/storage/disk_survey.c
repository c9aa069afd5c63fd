// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_survey.h"

#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/notes.h"

enum { BLOCK_BYTES = 4096, READ_BYTES = 1 << 20 };

void disk_survey_partitions(const struct disk_import *import, const char *name,
                            struct vhd_partitions partitions, struct disk_imported *disk)
{
    disk->needs_uefi = partitions.needs_uefi;
    disk->has_efi = partitions.has_efi;
    disk->bios = partitions.bios;
    if (partitions.end_bytes > disk->bytes && import->format == NULL)
        text_add(import->notes,
                 NOTE_WARNING "%s ends before its last partition does, so a part of it may be "
                              "missing.\n",
                 name);
}

static int count_blocks(struct vhd_file *file, uint64_t begin, uint64_t end, uint64_t *bytes)
{
    CLEANUP_FREE char *buffer = memory_resize(NULL, MIN(end - begin, READ_BYTES), 1);
    for (uint64_t at = begin, count; at < end; at += count) {
        count = MIN(end - at, READ_BYTES);
        int result = vhd_file_read(file, at, buffer, count);
        if (result < 0)
            return result;
        for (uint64_t block = 0; block < count; block += BLOCK_BYTES) {
            uint64_t length = MIN(count - block, BLOCK_BYTES);
            *bytes += memory_is_zero(buffer + block, length) ? 0 : length;
        }
    }
    return 0;
}

// Asking for the holes costs more than reading a short range.
static int add_range(struct vhd_file *file, uint64_t offset, uint64_t length, bool skips_zeroes,
                     uint64_t *bytes)
{
    for (uint64_t stop = offset + length, begin = offset, end = stop; offset < stop; offset = end) {
        int result = length >= READ_BYTES ? vhd_file_find_data(file, offset, &begin, &end) : 0;
        if (result < 0 || begin >= stop || begin == end)
            return result;
        if (skips_zeroes)
            result = count_blocks(file, begin, MIN(end, stop), bytes);
        else
            *bytes += MIN(end, stop) - begin;
        if (result < 0)
            return result;
    }
    return 0;
}

int disk_survey_file(const struct disk_import *import, struct vhd_file *file,
                     struct disk_imported *disk)
{
    uint64_t bytes = 0;
    int result = add_range(file, 0, file->size_bytes, import->counts_data, &bytes);
    disk->space_bytes_max += bytes;
    if (import->counts_data && bytes > disk->space_bytes_min)
        disk->space_bytes_min = bytes;
    return result;
}

bool disk_survey_head(const struct disk_import *import, const struct vmdk_chain *chain,
                      unsigned end, struct disk_imported *disk, struct text *why)
{
    CLEANUP_FREE uint8_t *head = memory_new(VHD_PARTITIONS_BYTES);
    uint64_t length = MIN(chain->images[end - 1].bytes, VHD_PARTITIONS_BYTES);
    struct vmdk_run run;
    for (uint64_t at = 0; at < length; at += MIN(run.bytes, length - at)) {
        if (!vmdk_chain_find(chain, 0, end, at, &run) || run.file == NULL)
            continue;
        int result =
            vhd_file_read(run.file, run.file_offset, head + at, MIN(run.bytes, length - at));
        if (result < 0)
            return vmdk_fail_to_read(run.file, result, why);
    }
    struct vhd_partitions partitions = vhd_partitions_decode(head, length);
    disk_survey_partitions(import, chain->images[end - 1].name, partitions, disk);
    disk->sector_bytes = partitions.sector_bytes;
    return true;
}

// Of the images from `first` to before `end`.
static bool add_runs(const struct vmdk_chain *chain, unsigned first, unsigned end,
                     bool skips_zeroes, uint64_t *bytes, struct text *why)
{
    struct vmdk_run run;
    uint64_t size = chain->images[end - 1].bytes;
    for (uint64_t at = 0; at < size; at += MIN(run.bytes, size - at)) {
        if (!vmdk_chain_find(chain, first, end, at, &run) || run.file == NULL)
            continue;
        int result = add_range(run.file, run.file_offset, run.bytes, skips_zeroes, bytes);
        if (result < 0)
            return vmdk_fail_to_read(run.file, result, why);
    }
    return true;
}

bool disk_survey_chain(const struct disk_import *import, const struct vmdk_chain *chain,
                       struct disk_imported *disk, struct text *why)
{
    const char *open = vmdk_image_find_open(&chain->images[chain->count - 1]);
    if (open != NULL)
        text_add(import->notes,
                 NOTE_WARNING "%s was not closed, so its VM is running or has crashed. A copy of a "
                              "running VM's disks is corrupt.\n",
                 open);
    if (import->counts_data && !add_runs(chain, 0, chain->count, true, &disk->space_bytes_min, why))
        return false;
    disk->space_bytes_max = disk->space_bytes_min;
    for (unsigned i = 0; i < chain->count && !import->counts_data; i++) {
        if (!add_runs(chain, i, i + 1, false, &disk->space_bytes_max, why))
            return false;
    }
    return disk_survey_head(import, chain, chain->count, disk, why);
}
