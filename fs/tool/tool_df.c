// SPDX-License-Identifier: Apache-2.0
// Free space: from the daemon, or counted from the group headers of a device that is not mounted. A
// group that no map bit calls initialised holds no data (rule 16).
#include <stdio.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/error.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_promised.h"
#include "fs/control/status_volume.h"
#include "fs/format/format_decode.h"

struct counting {
    struct block_device *device;
    const struct geometry *geometry;
    uint64_t free_blocks, blocks;
    uint64_t bad_groups;
};

static int read_verified(const struct counting *counting, uint64_t address, uint64_t owner,
                         enum block_type type, void *block)
{
    struct block_expectation expected = {counting->geometry->format_id, address, owner, type};
    int result =
        block_device_read(counting->device, NULL, address * BLOCK_BYTES, block, BLOCK_BYTES);
    return result != 0 ? result : format_block_verify(block, &expected);
}

static void count_group(struct counting *counting, uint32_t group, bool is_initialised, void *block)
{
    const struct geometry *geometry = counting->geometry;
    struct format_ag header;
    uint64_t count = geometry_ag_block_count(geometry, group);
    counting->blocks += count;
    if (!is_initialised) { // its header and its reserve will not be free
        counting->free_blocks += geometry_ag_first_block(geometry, group) + count -
                                 format_ag_first_data_block(geometry, group);
        return;
    }
    int result = read_verified(counting, geometry_ag_first_block(geometry, group), group,
                               BLOCK_TYPE_AG_HEADER, block);
    if (result == 0)
        result = format_ag_decode(block, geometry, group, &header, NULL);
    if (result == 0)
        counting->free_blocks += header.free_block_count;
    else
        counting->bad_groups++;
}

static int count_map_block(struct counting *counting, uint32_t index, struct ag_map_disk *map,
                           void *block)
{
    uint32_t first = index * (uint32_t)AG_MAP_BITS_PER_BLOCK;
    int result = read_verified(counting, FORMAT_AG_MAP_BLOCK + index, 0, BLOCK_TYPE_AG_MAP, map);
    for (uint32_t bit = 0; result == 0 && bit < (uint32_t)AG_MAP_BITS_PER_BLOCK &&
                           first + bit < counting->geometry->ag_count;
         bit++)
        count_group(counting, first + bit, (map->bits[bit / 8] >> bit % 8 & 1) != 0, block);
    return result;
}

static int count_all(struct counting *counting)
{
    CLEANUP_FREE struct ag_map_disk *map = block_buffer_new(BLOCK_BYTES);
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (uint32_t i = 0; i < counting->geometry->ag_map_block_count && result == 0; i++)
        result = count_map_block(counting, i, map, block);
    return result;
}

static struct json_object *df_of_device(const struct tool_target *target)
{
    struct counting counting = {tool_open_volume(target->name), &target->geometry, 0, 0, 0};
    if (counting.device == NULL)
        return NULL;
    int error = count_all(&counting);
    block_device_close(counting.device);
    if (error != 0) {
        tool_fail(0, "%s: %s", target->name, error_text(error));
        return NULL;
    }
    struct json_object *result = json_object_new_object();
    uint64_t removed =
        target->geometry.block_count * BLOCK_BYTES - geometry_size_bytes(&target->geometry);
    json_add_number(result, "size_bytes", counting.blocks * BLOCK_BYTES - removed);
    json_add_number(result, "free_bytes", counting.free_blocks * BLOCK_BYTES);
    json_add_number(result, "available_bytes", counting.free_blocks * BLOCK_BYTES);
    json_add_number(result, "bad_groups", counting.bad_groups);
    json_add_flag(result, "needs_fsck", target->geometry.state != 0);
    return result;
}

static void print_df(const struct tool_target *target, struct json_object *result)
{
    unsigned long long size = json_number(result, "size_bytes");
    unsigned long long available = json_number(result, "available_bytes");
    struct cli_table table;
    cli_table_init(&table, "volume\t>size\t>used\t>available\t>use%");
    cli_table_add(&table, "%s", target->name);
    cli_table_add_size(&table, size);
    cli_table_add_size(&table, size - json_number(result, "free_bytes"));
    cli_table_add_size(&table, available);
    cli_table_add(&table, "%llu%%", size > 0 ? (size - available) * 100 / size : 0);
    cli_table_finish(&table, stdout);
    if (json_number(result, "bad_groups") > 0)
        printf("cannot read %llu allocation group%s; unmount the volume on all nodes and run "
               "fsck.lunfs\n",
               json_number(result, "bad_groups"), plural_s(json_number(result, "bad_groups")));
    tool_print_freeze(result);
    tool_print_needs_fsck(result);
}

static void print_promised(const struct tool_target *target, struct json_object *result)
{
    TEXT(promised, 32);
    TEXT(taken, 32);
    text_add_size(&promised, json_number(result, "promised_bytes"));
    text_add_size(&taken, json_number(result, "file_bytes"));
    printf("%s: provisioned %s (promised to %llu file%s), allocated %s%s\n", target->name,
           promised.bytes, json_number(result, "file_count"),
           plural_s(json_number(result, "file_count")), taken.bytes,
           json_number(result, "promised_bytes") > json_number(result, "size_bytes")
               ? "; the volume is overcommitted"
               : "");
    TEXT(of_vms, 32);
    text_add_size(&of_vms, json_number(result, "vm_promised_bytes"));
    if (json_number(result, "vm_promised_bytes") > 0)
        printf("provisioned in VM directories: %s (promised to their files)\n", of_vms.bytes);
}

static int run_df(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    struct json_object *result =
        target.is_mounted ? tool_target_ask(&target, "df", NULL) : df_of_device(&target);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    bool walks = cli_has(call, "all") && target.is_mounted;
    int error = walks ? tool_promised_add(result, target.name) : 0;
    if (error != 0)
        tool_fail(0, "%s: some files could not be examined: %s", target.name, error_text(error));
    if (cli_has(call, "json"))
        return tool_print_json(result);
    print_df(&target, result);
    if (walks)
        print_promised(&target, result);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

static const struct cli_option df_options[] = {
    {.name = "all",
     .help = "Also show the space provisioned to the files of a mount",
     .details = "Examines every file, and adds up their sizes (for an image, the capacity of its "
                "disk) and their allocated space. If more is provisioned than the volume has, thin "
                "files can run out of space."},
    {0},
};

const struct cli_command tool_df_command = {
    .name = "df",
    .operands = "MOUNT|DEVICE",
    .summary = "Show used and free space",
    .examples = "lunfs df /vm --all\n"
                "lunfs df /dev/mapper/lun0\n",
    .options = {df_options, cli_json_options},
    .run = run_df,
};
