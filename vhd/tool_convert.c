// SPDX-License-Identifier: Apache-2.0
#include "vhd/tool.h"

static int copy(struct tool_options *options, struct vhd_image *source, struct vhd_image *target)
{
    struct tool_progress progress;
    tool_progress_init(&progress, options, "converting");
    int result = vhd_copy(source, target, &progress.progress, NULL);
    tool_progress_end(&progress);
    return result;
}

// A raw disk's size, and that of a VHD made by another program, need not be what the target can
// have.
static uint64_t size_for(const struct vhd_image *source, const struct vhd_create_request *request)
{
    uint64_t unit = request->sector_bytes == 0 ? 512 : request->sector_bytes;
    uint64_t bytes = vhd_image_map(source)->size_bytes;
    return request->format == VHD_FORMAT_RAW ? bytes : (bytes + unit - 1) / unit * unit;
}

int tool_convert(struct tool_options *options)
{
    const char *from = options->arguments[0], *to = options->arguments[1];
    struct vhd_image *source, *target;
    struct vhd_create_request request = {
        .format = options->format != VHD_FORMAT_AUTO ? options->format : vhd_format_of_name(to),
        .kind = options->is_fixed ? VHD_FIXED : VHD_DYNAMIC,
        .block_bytes = (uint32_t)options->block_bytes,
        .sector_bytes = (uint32_t)options->sector_bytes,
    };
    if (request.format == VHD_FORMAT_AUTO)
        return tool_fail(TOOL_EXIT_USAGE, "%s: its name tells no format: --format vhd, vhdx or raw",
                         to);
    int exit_code = tool_open(options, from, 0, &source);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    request.size_bytes = size_for(source, &request);
    exit_code = tool_create_image(to, &request, &target);
    if (exit_code == TOOL_EXIT_OK) {
        int result = copy(options, source, target);
        if (result < 0) {
            exit_code = tool_fail_file(to, result, NULL);
            tool_give_up(target, to);
        } else {
            exit_code = tool_close(target, to, exit_code);
        }
    }
    vhd_image_close(source);
    return exit_code;
}
