// SPDX-License-Identifier: Apache-2.0
// lunfs protect: writes the boot signatures (fs/format/boot_signature.h) to a LUN whose boot area
// holds remains of an earlier file system, which a mount leaves alone. Nodes never use these
// blocks, so the volume may be mounted.
#include <stdio.h>

#include "base/block/block_device_file.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/format/boot_signature.h"
#include "fs/format/format_find.h"
#include "fs/probe/signatures.h"

static int protect(struct block_device *device, const char *path)
{
    struct format_superblock_finding found;
    TEXT(what, 128);
    int result = format_superblock_find(device, NULL, &found);
    if (result != 0 && result != -ERROR_LUN_FURTHER)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
    const struct geometry *geometry = result == 0 ? &found.places[found.chosen].geometry : NULL;
    result = signatures_find(path, &what);
    if (result > 0)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s also contains %s; nothing was written. If that is no longer needed, "
                         "remove it with wipefs first",
                         path, what.bytes);
    if (result == 0)
        result = boot_signature_write(device, NULL, geometry);
    return result == 0 ? TOOL_EXIT_OK
                       : tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
}

static int run_protect(const struct cli_call *call)
{
    struct block_device *device;
    const char *path = call->operands[0];
    int result = block_device_file_open(path, BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
    int exit_code = protect(device, path);
    block_device_close(device);
    return exit_code;
}

const struct cli_command tool_protect_command = {
    .name = "protect",
    .operands = "DEVICE",
    .summary = "Mark a LUN as in use for mkfs, pvcreate and partitioners",
    .notes = "Only a LUN that an older mkfs.lunfs formatted needs this.",
    .examples = "lunfs protect /dev/mapper/san1\n",
    .run = run_protect,
};
