// SPDX-License-Identifier: Apache-2.0
// A snapshot is an image that must not change any more, and a differencing one over it that is used
// from now on.
#include <stdlib.h>

#include "base/cleanup.h"
#include "vhd/tool/tool.h"

int tool_snapshot(struct tool_options *options)
{
    const char *path = options->arguments[0], *child_path = options->arguments[1];
    struct vhd_image *parent, *child;
    struct vhd_information information;
    CLEANUP_FREE char *relative = tool_relative_path(child_path, path);
    CLEANUP_FREE char *absolute = realpath(path, NULL);
    int exit_code = tool_open(options, path, 0, &parent);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    vhd_image_information(parent, &information);
    struct vhd_create_request request = {
        .format = information.format,
        .kind = VHD_DIFFERENCING,
        .block_bytes = (uint32_t)options->block_bytes,
        .link = {parent, relative, absolute},
    };
    if (information.format == VHD_FORMAT_RAW)
        exit_code =
            tool_fail(TOOL_EXIT_FAILURE, "%s: a raw disk cannot be a parent: convert it", path);
    else if (relative == NULL)
        exit_code = tool_fail(TOOL_EXIT_FAILURE, "%s: there is no such folder", child_path);
    else
        exit_code = tool_create_image(child_path, &request, &child);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = tool_commit_image(child, child_path);
    vhd_image_close(parent);
    return exit_code;
}
