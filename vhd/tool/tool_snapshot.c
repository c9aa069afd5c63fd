// SPDX-License-Identifier: Apache-2.0
// A snapshot is an image that must not change any more, and a differencing one over it that is used
// from now on.
#include "vhd/tool/tool.h"

static int create_child(const struct tool_options *options, const struct vhd_image *parent,
                        enum vhd_format format)
{
    const char *path = options->arguments[0], *child_path = options->arguments[1];
    struct vhd_file *file;
    struct vhd_image *child;
    struct tool_link link;
    int exit_code = tool_create_file(child_path, &file);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    exit_code = tool_link_init(&link, file, child_path, parent, path);
    struct vhd_create_request request = {
        .format = format,
        .kind = VHD_DIFFERENCING,
        .block_bytes = (uint32_t)options->block_bytes,
        .link = link.link,
    };
    if (exit_code == TOOL_EXIT_OK)
        exit_code = tool_format_file(file, child_path, &request, &child);
    else
        vhd_file_close(file);
    tool_link_deinit(&link);
    return exit_code == TOOL_EXIT_OK ? tool_commit_image(child, child_path) : exit_code;
}

int tool_snapshot(struct tool_options *options)
{
    const char *path = options->arguments[0], *child_path = options->arguments[1];
    enum vhd_format named = vhd_format_of_name(child_path);
    struct vhd_image *parent;
    struct vhd_information information;
    int exit_code = tool_open(options, path, 0, &parent);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    vhd_image_information(parent, &information);
    if (information.format == VHD_FORMAT_RAW)
        exit_code =
            tool_fail(TOOL_EXIT_FAILURE,
                      "%s: a raw disk cannot be a parent; convert it to VHD or VHDX first", path);
    else if (named != VHD_FORMAT_AUTO && named != information.format)
        exit_code = tool_fail(TOOL_EXIT_FAILURE,
                              "%s: a child must have the format of its parent; end its name in .%s",
                              child_path, tool_format_text(information.format));
    else
        exit_code = create_child(options, parent, information.format);
    vhd_image_close(parent);
    return exit_code;
}
