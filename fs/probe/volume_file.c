// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/volume_file.h"

#include <string.h>

#include "base/block/block_device_luns.h"
#include "base/error.h"
#include "fs/format/format_change.h"
#include "fs/format/format_find.h"
#include "fs/format/lun_table_store.h"
#include "fs/probe/lun_find.h"

struct lun_label volume_file_label(const struct geometry *geometry, uint32_t number)
{
    struct lun_label label = {.lun_id = geometry->further_luns[number].id};
    memcpy(label.format_id, geometry->format_id, sizeof(label.format_id));
    return label;
}

static int find_by_label(struct volume_file_finder *finder, struct block_device *device,
                         const struct geometry *geometry, uint32_t number, char path[PATH_MAX],
                         struct text *why)
{
    struct lun_label label = volume_file_label(geometry, number);
    (void)finder;
    return lun_find(device->name, &label, path, why);
}

struct opening {
    struct block_device *device;
    unsigned flags;
    struct volume_file_finder *finder;
    const struct geometry *geometry;
};

static int add_indirect(const struct opening *opening, uint32_t number)
{
    uint64_t count;
    geometry_lun_range(opening->geometry, number, &count);
    block_device_luns_add_indirect(
        block_device_file_parts(opening->device), opening->device,
        opening->geometry->further_luns[number].start_block * BLOCK_BYTES,
        (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES, count * BLOCK_BYTES);
    return 0;
}

static void set_table(void *device, uint32_t number, const struct lun_table *table)
{
    block_device_luns_set_table(block_device_file_parts(device), number, table);
}

static int read_tables(const struct opening *opening, struct text *why)
{
    const struct lun_table_store store = {.device = opening->device,
                                          .geometry = opening->geometry,
                                          .context = opening->device,
                                          .found = set_table};
    struct lun_tables tables = {0};
    int result = lun_tables_read(&store, &tables, why);
    lun_tables_deinit(&tables);
    return result != 0 ? -ERROR_LUN_MISSING : 0;
}

static int add_lun(const struct opening *opening, uint32_t number, struct text *why)
{
    char path[PATH_MAX];
    if (geometry_lun_is_indirect(opening->geometry, number))
        return add_indirect(opening, number);
    if (opening->finder->find(opening->finder, opening->device, opening->geometry, number, path,
                              why) != 0)
        return -ERROR_LUN_MISSING;
    uint64_t start = opening->geometry->further_luns[number].start_block * BLOCK_BYTES;
    int result = block_device_file_add(opening->device, path, opening->flags, start,
                                       (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES);
    if (result != 0)
        text_add(why, "%s: %s", path, error_text(result));
    return result;
}

// The device's size shows only how far its last LUN reaches, so each one is checked while it is
// the last.
static int check_lun_before(const struct opening *opening, uint32_t number, struct text *why)
{
    uint64_t start = opening->geometry->further_luns[number].start_block * BLOCK_BYTES;
    if (opening->device->size_bytes >= start)
        return 0;
    text_add(why, "LUN number %u of the volume has shrunk by %llu bytes: restore its size",
             number + 1, (unsigned long long)(start - opening->device->size_bytes));
    return -ERROR_VOLUME_SHRUNK;
}

// One that was named and holds nothing yet is taken only if a copy of the superblock decides: the
// volume may have grown on to it since, with a better copy at its end.
static int add_luns(const struct opening *opening, bool is_decided, struct text *why)
{
    TEXT(ignored, 512);
    uint32_t used = geometry_used_lun_count(opening->geometry);
    int result = 0;
    block_device_file_stripe(opening->device, geometry_stripes(opening->geometry));
    for (uint32_t i = 0; i < used && result == 0; i++) {
        result = check_lun_before(opening, i, why);
        if (result == 0)
            result = add_lun(opening, i, why);
    }
    if (result == 0 && used < opening->geometry->further_lun_count && !is_decided)
        add_lun(opening, used, &ignored);
    return result != 0 ? result : read_tables(opening, why);
}

int volume_file_add_luns(struct block_device *device, unsigned flags,
                         struct volume_file_finder *finder, const struct geometry *geometry,
                         bool is_decided, struct text *why)
{
    const struct opening opening = {device, flags, finder, geometry};
    return add_luns(&opening, is_decided, why);
}

// The first LUN was looked at with its superblock.
static bool is_too_small(const struct block_device *device,
                         const struct format_superblock_place *chosen)
{
    return chosen->decoded == 0 && chosen->geometry.further_lun_count > 0 &&
           chosen->geometry.block_count > device->size_bytes / BLOCK_BYTES;
}

int volume_file_open_by(const char *path, unsigned flags, struct volume_file_finder *finder,
                        struct block_device **device, struct text *why)
{
    struct format_superblock_finding finding;
    int result = block_device_file_open(path, flags, device);
    if (result != 0)
        return result;
    format_superblock_find(*device, NULL, &finding);
    const struct format_superblock_place *chosen =
        &finding.places[finding.chosen < 0 ? 0 : finding.chosen];
    const struct opening opening = {*device, flags, finder, &chosen->geometry};
    if (finding.chosen >= 0 && chosen->decoded == 0)
        result = add_luns(&opening, finding.chosen == 0, why);
    if (result == 0 && finding.chosen >= 0 && is_too_small(*device, chosen))
        result = -ERROR_VOLUME_SHRUNK;
    if (result != 0)
        block_device_close(*device);
    return result;
}

int volume_file_open(const char *path, unsigned flags, struct block_device **device,
                     struct text *why)
{
    struct volume_file_finder finder = {.find = find_by_label};
    return volume_file_open_by(path, flags, &finder, device, why);
}
