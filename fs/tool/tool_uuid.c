// SPDX-License-Identifier: Apache-2.0
// lunfs uuid: shows a volume's UUID; --new gives a copy of a volume an identity of its own. What
// stands in blocks is the format_id, which never changes (rule 7), so this writes the superblock
// alone.
#include <stdio.h>

#include "base/error.h"
#include "base/runtime/environment.h"
#include "fs/format/format_change.h"
#include "fs/probe/volume_probe.h"
#include "fs/tool/client/tool.h"
#include "fs/tool/client/tool_change.h"

static int set_uuid(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    uint64_t random[2] = {environment_random_u64(change->environment),
                          environment_random_u64(change->environment)};
    (void)why;
    format_uuid_make(geometry->uuid, random);
    return 0;
}

static int print(const struct cli_call *call, const struct geometry *geometry)
{
    TEXT(uuid, 40);
    text_add_uuid(&uuid, geometry->uuid);
    return tool_report(call, tool_result_text("uuid", uuid.bytes), "%s", uuid.bytes);
}

// By its device alone: a name would mean the original as well as the copy.
static int run_uuid(const struct cli_call *call)
{
    struct geometry geometry;
    struct tool_change change = {.run = set_uuid};
    const char *device = call->operands[0];
    if (cli_has(call, "new")) {
        int exit_code = tool_change_device(device, &change, &geometry);
        return exit_code == TOOL_EXIT_OK ? print(call, &geometry) : exit_code;
    }
    int result = volume_probe(device, &geometry);
    return result == 0 ? print(call, &geometry)
                       : tool_fail(TOOL_EXIT_FAILURE, "%s: %s", device, error_text(result));
}

static const struct cli_option uuid_options[] = {
    {.name = "new",
     .help = "Give the volume a new random UUID and print it",
     .details = "Use this for a snapshot or copy of a volume that a node of the cluster must mount "
                "beside the original; that mount is refused while the UUIDs are equal. Nothing "
                "else in the volume changes. Never use it on one path to a LUN that other nodes "
                "reach by another path."},
    {0},
};

const struct cli_command tool_uuid_command = {
    .name = "uuid",
    .operands = "DEVICE",
    .summary = "Show or change the UUID of a volume",
    .examples = "lunfs uuid /dev/mapper/lun0\n"
                "lunfs uuid --new /dev/mapper/lun0-snapshot\n",
    .options = {uuid_options, cli_json_options},
    .run = run_uuid,
};
