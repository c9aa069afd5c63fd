// SPDX-License-Identifier: Apache-2.0
#include "base/cli/value.h"
#include "vhd/tool/tool.h"

int tool_create(struct tool_options *options)
{
    const char *path = options->arguments[0], *size = options->arguments[1];
    struct vhd_image *image;
    struct vhd_create_request request = {
        .format = options->format != VHD_FORMAT_AUTO ? options->format : vhd_format_of_name(path),
        .kind = options->is_fixed ? VHD_FIXED : VHD_DYNAMIC,
        .block_bytes = (uint32_t)options->block_bytes,
        .sector_bytes = (uint32_t)options->sector_bytes,
    };
    TEXT(why, VALUE_WHY_BYTES);
    if (!value_parse_size(size, NULL, &request.size_bytes, &why))
        return cli_refuse(options->call, "%s", why.bytes);
    if (request.format == VHD_FORMAT_AUTO)
        return tool_fail(
            TOOL_EXIT_USAGE,
            "%s: cannot determine the format from the file name; use --format vhd, vhdx or raw",
            path);
    int exit_code = tool_create_image(path, &request, &image);
    return exit_code == TOOL_EXIT_OK ? tool_commit_image(image, path) : exit_code;
}
