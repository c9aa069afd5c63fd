// SPDX-License-Identifier: Apache-2.0
// lunfs map: where the used, shared and free space of a volume is.
#include <stdio.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/format/format_find.h"
#include "fs/protocol/mount_health.h"
#include "fs/tool/map/space_map.h"

enum { COLUMNS = 64, SIZE_BYTES = 32 };

struct picture {
    struct geometry geometry;
    struct space_map map;
    uint64_t size_bytes, free_bytes, shared_bytes;
};

// --- reading -------------------------------------------------------------------------------------

// A read of a stalled LUN could not even be interrupted. False: the reason was printed.
static bool find_device(const struct tool_target *target, char path[PATH_MAX])
{
    struct mount_health health;
    text_copy(path, PATH_MAX, target->name);
    if (!target->is_mounted)
        return true;
    mount_health_read(target->name, &health);
    if (health.state == MOUNT_STALLED) {
        tool_fail(0, "%s: the LUN does not respond; `lunfs nodes` shows the state", target->name);
        return false;
    }
    struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return false;
    text_copy(path, PATH_MAX, json_text(info, "device"));
    json_object_put(info);
    return true;
}

static int read_picture(struct picture *picture, struct block_device *device)
{
    CLEANUP_FREE struct format_superblock_finding *finding = memory_new(sizeof(*finding));
    const struct geometry *geometry = &picture->geometry;
    int result = format_superblock_find(device, NULL, finding);
    if (result != 0)
        return result;
    picture->geometry = finding->places[finding->chosen].geometry;
    result = space_map_read(&picture->map, device, geometry);
    for (unsigned i = 0; i < picture->map.count; i++) {
        const struct space_region *region = &picture->map.regions[i];
        picture->size_bytes += region->block_count * BLOCK_BYTES;
        picture->free_bytes += region->free_block_count * BLOCK_BYTES;
        picture->shared_bytes += region->shared_block_count * BLOCK_BYTES;
    }
    // A removed LUN keeps its addresses, and as much space is marked as used elsewhere.
    picture->size_bytes -= geometry->block_count * BLOCK_BYTES - geometry_size_bytes(geometry);
    picture->free_bytes = MIN(picture->free_bytes, picture->size_bytes);
    return result;
}

// --- JSON ----------------------------------------------------------------------------------------

// The index among the LUNs of `lunfs device list`. Striped space, and the addresses of a removed
// LUN, are on several LUNs; they count as those of the first.
static unsigned lun_of(const struct geometry *geometry, uint64_t block, bool *is_spread)
{
    unsigned index = 0, number = 0;
    for (; number < geometry->further_lun_count &&
           geometry->further_luns[number].start_block <= block;
         number++)
        index += !geometry_lun_is_indirect(geometry, number);
    *is_spread = number < geometry->stripe_lun_count ||
                 (number > 0 && geometry_lun_is_indirect(geometry, number - 1));
    return *is_spread ? 0 : index;
}

static struct json_object *describe(const struct picture *picture)
{
    struct json_object *result = json_object_new_object(), *regions = json_object_new_array();
    json_add_number(result, "size_bytes", picture->size_bytes);
    json_add_number(result, "used_bytes", picture->size_bytes - picture->free_bytes);
    json_add_number(result, "shared_bytes", picture->shared_bytes);
    json_add_number(result, "free_bytes", picture->free_bytes);
    json_add_number(result, "inexact_groups", picture->map.inexact_group_count);
    for (unsigned i = 0; i < picture->map.count; i++) {
        const struct space_region *region = &picture->map.regions[i];
        struct json_object *row = json_append_object(regions);
        bool is_spread;
        json_add_number(row, "offset_bytes", region->first_block * BLOCK_BYTES);
        json_add_number(row, "size_bytes", region->block_count * BLOCK_BYTES);
        json_add_number(row, "used_bytes",
                        (region->block_count - region->free_block_count) * BLOCK_BYTES);
        json_add_number(row, "shared_bytes", region->shared_block_count * BLOCK_BYTES);
        json_add_number(row, "lun", lun_of(&picture->geometry, region->first_block, &is_spread));
        json_add_flag(row, "spread", is_spread);
    }
    json_object_object_add(result, "regions", regions);
    return result;
}

// --- text ----------------------------------------------------------------------------------------

// A group's header and reserve are always used, which should not make its region look occupied.
static char symbol_of(const struct space_region *region)
{
    enum { MARGIN_SHARE = 20 };
    uint64_t used = region->block_count - region->free_block_count;
    uint64_t margin = MAX(region->block_count / MARGIN_SHARE, 1 + AG_RESERVE_MAX);
    if (2 * region->shared_block_count > used)
        return 'S';
    if (used <= margin && region->free_block_count > 0)
        return '.';
    return region->free_block_count <= margin ? '#' : '+';
}

static void print_size(const char *before, int width, uint64_t bytes, const char *after)
{
    TEXT(size, SIZE_BYTES);
    text_add_size(&size, bytes);
    printf("%s%*s%s", before, width, size.bytes, after);
}

static void print_picture(const char *name, const struct picture *picture)
{
    enum { OFFSET_WIDTH = 9 };
    const struct space_map *map = &picture->map;
    escape_printf("%s", name);
    print_size(": ", 0, picture->size_bytes - picture->free_bytes, " used");
    print_size(" (", 0, picture->shared_bytes, " of it shared)");
    print_size(", ", 0, picture->free_bytes, " free\n\n");
    for (unsigned i = 0; i < map->count; i++) {
        if (i % COLUMNS == 0)
            print_size("", OFFSET_WIDTH, map->regions[i].first_block * BLOCK_BYTES, "  ");
        printf("%c%s", symbol_of(&map->regions[i]),
               (i + 1) % COLUMNS == 0 || i + 1 == map->count ? "\n" : "");
    }
    print_size("\nEach character is ", 0, (uint64_t)BLOCK_BYTES << map->shift,
               ":  . free   + partly used   # full   S mostly shared\n");
    if (map->inexact_group_count > 0)
        printf("%u allocation group%s changing or damaged; if this persists, run `lunfs scrub`.\n",
               map->inexact_group_count, plural(map->inexact_group_count, " is", "s are"));
}

static int run_map(const struct cli_call *call)
{
    CLEANUP_FREE struct picture *picture = memory_new(sizeof(*picture));
    struct tool_target target;
    char path[PATH_MAX];
    if (!tool_find(call->operands[0], &target) || !find_device(&target, path))
        return TOOL_EXIT_FAILURE;
    struct block_device *device = tool_open_volume(path);
    if (device == NULL)
        return TOOL_EXIT_FAILURE;
    int result = read_picture(picture, device);
    block_device_close(device);
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
    if (cli_has(call, "json"))
        return tool_print_json(describe(picture));
    print_picture(target.name, picture);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_map_command = {
    .name = "map",
    .operands = "MOUNT|DEVICE",
    .summary = "Draw a map of used, shared and free space",
    .notes = "Reads the LUN without locks, so changes appear after up to about 15 seconds.",
    .examples = "lunfs map /vm\n",
    .options = {cli_json_options},
    .run = run_map,
};
