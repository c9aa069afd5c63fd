// SPDX-License-Identifier: Apache-2.0
// lunfs grow: the LUN has become larger, and the volume takes what it has gained. Nodes tell once a
// beat how much of the LUN they see, so the daemon is asked again until all have had the time to.
#include <stdio.h>
#include <time.h>

#include "base/block/block_device.h"
#include "base/json.h"
#include "fs/client/tool.h"
#include "fs/client/tool_change.h"
#include "fs/format/format_change.h"
#include "fs/format/format_store.h"

enum { POLL_MS = 250, PATIENCE_MS = 6000 };

// --- a device --------------------------------------------------------------------------------

static int set_size(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    struct lamport_clock clock = {.now = change->version};
    uint32_t map_blocks = geometry->ag_map_block_count;
    geometry_forget_lun(geometry); // whoever added it has given up
    int result = geometry_grow(geometry, change->device->size_bytes / BLOCK_BYTES, why);
    return result != 0 ? result
                       : format_ag_map_extend(change->device, NULL, &clock, geometry, map_blocks);
}

static int grow_device(const struct cli_call *call, const struct tool_target *target)
{
    struct tool_change change = {.run = set_size};
    struct geometry geometry;
    int exit_code = tool_change_device(target->name, &change, &geometry);
    return exit_code == TOOL_EXIT_OK
               ? tool_report_size(call, target->name, geometry_size_bytes(&geometry))
               : exit_code;
}

// --- a mount ---------------------------------------------------------------------------------

static int blame(const struct tool_target *target, struct json_object *result)
{
    TEXT(seen, 32);
    const char *node = json_text(result, "waits_for");
    text_add_size(&seen, json_number(result, "sees_bytes"));
    return tool_fail(TOOL_EXIT_FAILURE,
                     "%s: cannot grow the volume: node %s sees only %s of the LUN; rescan the SCSI "
                     "device and resize its multipath map on that node, then try again",
                     target->name, node, seen.bytes);
}

static int grow_mount(const struct cli_call *call, const struct tool_target *target)
{
    const struct timespec pause = {0, POLL_MS * 1000000L};
    CLEANUP_JSON struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return TOOL_EXIT_FAILURE;
    CLEANUP_JSON struct json_object *arguments =
        tool_result_number("former_bytes", json_number(info, "size_bytes"));
    for (unsigned waited_ms = 0;; waited_ms += POLL_MS) {
        struct json_object *result = tool_target_follow(target, "grow", arguments);
        if (result == NULL)
            return TOOL_EXIT_FAILURE;
        bool waits = json_text(result, "waits_for")[0] != '\0';
        int exit_code = TOOL_EXIT_OK;
        if (!waits)
            exit_code = tool_report_size(call, target->name, json_number(result, "size_bytes"));
        else if (waited_ms >= PATIENCE_MS)
            exit_code = blame(target, result);
        json_object_put(result);
        if (!waits || waited_ms >= PATIENCE_MS)
            return exit_code;
        nanosleep(&pause, NULL);
    }
}

static int run_grow(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    return target.is_mounted ? grow_mount(call, &target) : grow_device(call, &target);
}

const struct cli_command tool_grow_command = {
    .name = "grow",
    .operands = "MOUNT|DEVICE",
    .summary = "Grow a volume to the new size of its LUN",
    .notes = "Every node must see the new size first. The volume may be mounted.",
    .examples = "lunfs grow /vm\n"
                "lunfs grow /dev/mapper/lun0\n",
    .options = {cli_json_options},
    .run = run_grow,
};
