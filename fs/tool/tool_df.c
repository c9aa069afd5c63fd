// SPDX-License-Identifier: Apache-2.0
// Free space: from the daemon, or counted from the group headers of a device that is not mounted. A
// group that no map bit calls initialised holds no data (rule 16).
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_promised.h"
#include "fs/client/tool_thick.h"
#include "fs/control/status_volume.h"
#include "fs/format/format_decode.h"
#include "fs/protocol/control_client.h"
#include "fs/query/space_estimate.h"
#include "fs/query/space_query.h"

enum { THICK_SEARCH_MS = 60000 };
static const uint64_t ANY_OWNER = UINT64_MAX;

struct counting {
    struct space_reader reader; // first
    struct block_device *device;
    uint64_t free_blocks, blocks;
    uint64_t bad_groups;
};

static int read_verified(const struct counting *counting, uint64_t address, uint64_t owner,
                         enum block_type type, void *block)
{
    struct block_expectation expected = {counting->reader.geometry->format_id, address, owner,
                                         type};
    int result =
        block_device_read(counting->device, NULL, address * BLOCK_BYTES, block, BLOCK_BYTES);
    if (result == 0 && owner == ANY_OWNER)
        expected.owner = le64_get(((const struct block_header_disk *)block)->owner);
    return result != 0 ? result : format_block_verify(block, &expected);
}

static int read_place(struct space_reader *reader, const struct space_place *place, void *block)
{
    return read_verified((struct counting *)reader, place->address,
                         place->is_shared ? ANY_OWNER : place->owner, place->type, block);
}

static void count_group(struct counting *counting, uint32_t group, bool is_initialised, void *block)
{
    const struct geometry *geometry = counting->reader.geometry;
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
                           first + bit < counting->reader.geometry->ag_count;
         bit++)
        count_group(counting, first + bit, (map->bits[bit / 8] >> bit % 8 & 1) != 0, block);
    return result;
}

static int count_all(struct counting *counting)
{
    CLEANUP_FREE struct ag_map_disk *map = block_buffer_new(BLOCK_BYTES);
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    for (uint32_t i = 0; i < counting->reader.geometry->ag_map_block_count && result == 0; i++)
        result = count_map_block(counting, i, map, block);
    return result;
}

static struct json_object *df_of_device(const struct tool_target *target)
{
    struct counting counting = {.reader = {&target->geometry, read_place},
                                .device = tool_open_volume(target->name)};
    struct space_freeing freeing = {};
    if (counting.device == NULL)
        return NULL;
    int error = count_all(&counting);
    for (uint32_t slot = 0; slot < target->geometry.slot_count && error == 0; slot++)
        space_estimate_freeing(&counting.reader, slot, &freeing);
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
    space_query_add_freeing(result, &freeing);
    return result;
}

// Without an answer the figure is unknown, which does not keep the others from being shown.
static struct json_object *df_of_mount(const struct tool_target *target)
{
    struct json_object *result = tool_target_ask(target, "df", NULL);
    CLEANUP_JSON struct json_object *answer = NULL;
    struct space_freeing freeing = {};
    TEXT(why, 512);
    if (result == NULL)
        return NULL;
    if (control_client_call(target->socket, "freeing", NULL, &answer, &why) != 0) {
        json_add_text(result, "freeing_problem", why.bytes);
        return result;
    }
    space_query_take_freeing(answer, &freeing);
    space_query_add_freeing(result, &freeing);
    return result;
}

static void print_freeing(struct json_object *result)
{
    unsigned long long files = json_number(result, "freeing_files");
    TEXT(line, 768);
    if (json_string(result, "freeing_problem") != NULL)
        text_add(&line, "unknown (%s)", json_text(result, "freeing_problem"));
    if (files > 0 || json_flag(result, "freeing_is_partial")) {
        text_add(&line, "about ");
        text_add_size(&line, json_number(result, "freeing_bytes"));
        text_add(&line, " in %llu file%s", files, plural_s(files));
    }
    if (json_number(result, "freeing_shared_bytes") > 0) {
        text_add(&line, ", of which ");
        text_add_size(&line, json_number(result, "freeing_shared_bytes"));
        text_add(&line, " is shared and is freed only with its last owner");
    }
    if (json_flag(result, "freeing_is_partial"))
        text_add(&line, "; not everything could be counted");
    if (line.length > 0)
        printf("still to be freed: %s\n", line.bytes);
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
    print_freeing(result);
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
    for (unsigned i = 0; i < json_count(result, "unguaranteed_files"); i++) {
        TEXT(line, PATH_MAX + 256);
        tool_thick_to_text(json_element(result, "unguaranteed_files", i), &line);
        escape_fprintf(stdout, "%s\n", line.bytes);
    }
}

static int run_df(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    struct json_object *result = target.is_mounted ? df_of_mount(&target) : df_of_device(&target);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    bool walks = cli_has(call, "all") && target.is_mounted;
    int error = walks ? tool_promised_add(result, target.name) : 0;
    if (error != 0)
        tool_fail(0, "%s: some files could not be examined: %s", target.name, error_text(error));
    TEXT(why, PATH_MAX + 512);
    if (walks && geteuid() == 0 &&
        tool_thick_add(result, target.name, target.socket, THICK_SEARCH_MS, &why) != 0)
        tool_fail(0, "%s", why.bytes);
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
                "files can run out of space. For root, it also names the thick disks that share "
                "blocks, and so can run out of space too."},
    {0},
};

const struct cli_command tool_df_command = {
    .name = "df",
    .operands = "MOUNT|DEVICE",
    .summary = "Show used and free space",
    .notes = "A further line shows what is still to be freed: deleted files, also those that are "
             "still open, and blocks that disks have given up. It is estimated from samples.",
    .examples = "lunfs df /vm --all\n"
                "lunfs df /dev/mapper/lun0\n",
    .options = {df_options, cli_json_options},
    .run = run_df,
};
