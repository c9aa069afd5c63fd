// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/lun_recognise.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "fs/format/format_find.h"
#include "fs/probe/signatures.h"

struct content_search {
    struct lun_search search; // first
    const struct geometry *geometry;
    const struct ag_map_disk *map; // all of its blocks
    uint64_t start_block, end_block;
};

// --- what the volume should have there ---------------------------------------------------------

static bool is_initialised(const struct content_search *search, uint32_t ag)
{
    const struct ag_map_disk *map = &search->map[ag / AG_MAP_BITS_PER_BLOCK];
    uint32_t bit = ag % AG_MAP_BITS_PER_BLOCK;
    return map->bits[bit / 8] >> (bit % 8) & 1;
}

static bool has_block(const struct content_search *search, struct block_device *device,
                      enum block_type type, uint64_t block, uint64_t owner)
{
    CLEANUP_FREE uint8_t *bytes = block_buffer_new(BLOCK_BYTES);
    const struct block_expectation expected = {
        .format_id = search->geometry->format_id, .address = block, .owner = owner, .type = type};
    struct stripes stripes = geometry_stripes(search->geometry);
    uint64_t run = BLOCK_BYTES,
             linear = stripes_to_linear(&stripes, block * BLOCK_BYTES, &run) / BLOCK_BYTES;
    uint64_t on_lun = linear - search->start_block + FORMAT_LUN_DATA_BLOCK;
    return linear >= search->start_block && linear < search->end_block &&
           block_device_read(device, NULL, on_lun * BLOCK_BYTES, bytes, BLOCK_BYTES) == 0 &&
           format_block_verify(bytes, &expected) == 0;
}

static bool has_group(const struct content_search *search, struct block_device *device)
{
    const struct geometry *g = search->geometry;
    for (uint32_t ag = 0; ag < g->ag_count; ag++) {
        uint64_t block = geometry_ag_first_block(g, ag);
        if (is_initialised(search, ag) &&
            has_block(search, device, BLOCK_TYPE_AG_HEADER, block, ag))
            return true;
    }
    return false;
}

// --- candidates --------------------------------------------------------------------------------

static bool is_free_of_others(struct block_device *device)
{
    struct lun_label label;
    struct format_superblock_finding finding;
    TEXT(ignored, 128);
    format_superblock_find(device, NULL, &finding);
    return lun_label_read(device, NULL, &label) == -ERROR_SUPERBLOCK_NONE &&
           finding.places[0].verified != 0 && signatures_find(device->name, &ignored) == 0;
}

static bool is_the_lun(const struct lun_search *search, struct block_device *device)
{
    const struct content_search *content = (const struct content_search *)search;
    const struct geometry *g = content->geometry;
    uint64_t blocks = content->end_block - content->start_block + FORMAT_LUN_DATA_BLOCK;
    if (device->size_bytes / BLOCK_BYTES < blocks || !is_free_of_others(device))
        return false;
    bool is_last = content->end_block == g->block_count;
    return (is_last && has_block(content, device, BLOCK_TYPE_SUPERBLOCK, g->block_count - 1, 0)) ||
           has_group(content, device);
}

// A map that cannot be read says that nothing is known. In one that was overwritten any group may
// have been set.
static struct ag_map_disk *read_map(struct block_device *volume, const struct geometry *g)
{
    size_t bytes = (size_t)g->ag_map_block_count * BLOCK_BYTES;
    struct ag_map_disk *map = block_buffer_new(bytes);
    if (block_device_read(volume, NULL, (uint64_t)FORMAT_AG_MAP_BLOCK * BLOCK_BYTES, map, bytes) !=
        0) {
        memset(map, 0, bytes);
        return map;
    }
    for (uint32_t i = 0; i < g->ag_map_block_count; i++) {
        const struct block_expectation expected = {g->format_id, FORMAT_AG_MAP_BLOCK + i, 0,
                                                   BLOCK_TYPE_AG_MAP};
        if (format_block_verify(&map[i], &expected) != 0)
            memset(map[i].bits, 0xff, sizeof(map[i].bits));
    }
    return map;
}

int lun_recognise(struct block_device *volume, const struct geometry *geometry, uint32_t number,
                  char path[PATH_MAX], struct text *why)
{
    CHECK(number < geometry->further_lun_count);
    CLEANUP_FREE struct ag_map_disk *map = read_map(volume, geometry);
    struct content_search search = {.search.is_wanted = is_the_lun,
                                    .geometry = geometry,
                                    .map = map,
                                    .start_block = geometry->further_luns[number].start_block,
                                    .end_block =
                                        number + 1 < geometry->further_lun_count
                                            ? geometry->further_luns[number + 1].start_block
                                            : geometry->block_count};
    unsigned long long id = geometry->further_luns[number].id;
    if (search.start_block < search.end_block)
        lun_search(&search.search, volume->name);
    if (search.search.count == 0)
        text_add(
            why,
            "LUN %016llx of the volume was not found on this host, by its label or by its contents",
            id);
    else if (search.search.count > 1)
        text_add(why,
                 "both %s and %s have the contents of LUN %016llx of the volume; set up multipath "
                 "if they are paths to one LUN, or detach the copy",
                 search.search.found, search.search.other, id);
    memcpy(path, search.search.found, PATH_MAX);
    return search.search.count == 0 ? -ENODEV : search.search.count == 1 ? 0 : -ENOTUNIQ;
}
