// SPDX-License-Identifier: Apache-2.0
// lunfs uuid: shows a volume's UUID; --new gives a copy of a volume an identity of its own. What
// stands in blocks is the format_id, which never changes (rule 7), so this writes only the
// superblock and the LUNs' labels. lunfs adopt gives the copy its original's identity instead.
#include <stdio.h>

#include "base/error.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_copy.h"
#include "fs/probe/volume_probe.h"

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
    const char *device = call->operands[0];
    if (cli_has(call, "new")) {
        int exit_code = tool_copy_separate(device, call->operands + 1,
                                           (unsigned)call->operand_count - 1, &geometry);
        return exit_code == TOOL_EXIT_OK ? print(call, &geometry) : exit_code;
    }
    if (call->operand_count > 1)
        return cli_refuse(call, "further LUNs are named only with --new");
    int result = volume_probe(device, &geometry);
    return result == 0 ? print(call, &geometry)
                       : tool_fail(TOOL_EXIT_FAILURE, "%s: %s", device, error_text(result));
}

static const struct cli_option uuid_options[] = {
    {.name = "new",
     .help = "Give the volume a new random UUID and print it",
     .details = "Use this for a snapshot or copy of a volume that a node of the cluster must mount "
                "beside the original; that mount is refused while the UUIDs are equal. If the "
                "volume has several LUNs, name the copy's other LUNs too: they get new ids. The "
                "files do not change, and the copy's replication jobs are suspended. Never use it "
                "on one path to a LUN that other nodes reach by another path."},
    {0},
};

const struct cli_command tool_uuid_command = {
    .name = "uuid",
    .operands = "DEVICE [LUN...]",
    .summary = "Show or change the UUID of a volume",
    .examples = "lunfs uuid /dev/mapper/lun0\n"
                "lunfs uuid --new /dev/mapper/lun0-snapshot\n",
    .options = {uuid_options, cli_json_options},
    .run = run_uuid,
};

static int run_adopt(const struct cli_call *call)
{
    struct tool_target target;
    TEXT(why, 512);
    if (!tool_target_find(call->operands[0], &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this host; mount it first",
                         target.name);
    struct json_object *result = tool_target_follow(&target, "adopt", NULL);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    return tool_report(call, result,
                       json_flag(result, "changed")
                           ? "%s has taken the place of its original, and its jobs run again"
                           : "%s is on its own LUN already; after `lunfs uuid --new`, see `lunvm "
                             "settings adopt --help`",
                       target.name);
}

const struct cli_command tool_adopt_command = {
    .name = "adopt",
    .operands = "MOUNT",
    .summary = "Let a copy of a LUN take the place of its original",
    .notes = "A volume that is mounted from another LUN than its own runs none of its jobs. Adopt "
             "it if the original is lost or out of use. A copy for tests, or one that is used "
             "beside its original, needs `lunfs uuid --new` instead.",
    .examples = "lunfs adopt /vm\n",
    .options = {cli_json_options},
    .run = run_adopt,
};
