// SPDX-License-Identifier: Apache-2.0
#include "vhd/edit/source.h"
#include "vhd/tool/tool.h"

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

// A raw disk that only its name declares must not look like anything else.
static int check_content(const struct tool_options *options, const char *path)
{
    struct vhd_posix_opener opener;
    struct vhd_file *file;
    struct vhd_probe probe;
    enum vhd_format named = vhd_format_of_name(path);
    if (options->from != VHD_FORMAT_AUTO)
        return TOOL_EXIT_OK;
    vhd_posix_opener_init(&opener, VHD_POSIX_NO_LOCK);
    int result = opener.opener.open(&opener.opener, NULL, path, false, &file);
    if (result < 0)
        return tool_fail_file(path, result, NULL);
    result = vhd_probe(file, vhd_content_of_name(path), &probe);
    vhd_file_close(file);
    if (result < 0)
        return tool_fail_file(path, result, NULL);
    bool is_ours = probe.content == VHD_CONTENT_VHD || probe.content == VHD_CONTENT_VHDX;
    if (probe.content == VHD_CONTENT_RAW || (is_ours && named == VHD_FORMAT_AUTO) ||
        (is_ours && probe.content == vhd_content_of_name(path)))
        return TOOL_EXIT_OK;
    return tool_fail(TOOL_EXIT_FAILURE, "%s: the file contains %s; %s", path, probe.description,
                     is_ours ? "its name indicates another format, so give the format with --from"
                             : "unpack or convert it first (qemu-img, lunvm import), or use --from "
                               "raw if it is a raw disk");
}

static int check_source(const struct tool_options *options, struct vhd_image *source)
{
    TEXT(why, 1024);
    const char *path = options->arguments[0];
    int result = vhd_source_verify(source, &why);
    if (result == 0 && options->from == VHD_FORMAT_AUTO &&
        vhd_format_of_name(path) == VHD_FORMAT_RAW)
        result = vhd_source_verify_length(source, &why);
    return result < 0 ? tool_fail_file(path, result, &why) : TOOL_EXIT_OK;
}

// A guest's partition table counts in sectors, so their size changes only on request.
static int plan(const struct tool_options *options, struct vhd_image *source,
                enum vhd_format format, struct vhd_create_request *request)
{
    const char *to = options->arguments[1];
    uint32_t sector_bytes = vhd_source_sector_bytes(source);
    *request = vhd_source_request(source, format);
    request->kind = options->is_fixed ? VHD_FIXED : VHD_DYNAMIC;
    request->block_bytes = (uint32_t)options->block_bytes;
    if (options->sector_bytes != 0) {
        request->sector_bytes = (uint32_t)options->sector_bytes;
        request->size_bytes = size_for(source, request);
    }
    if (options->sector_bytes != 0 || request->sector_bytes == sector_bytes)
        return TOOL_EXIT_OK;
    if (format == VHD_FORMAT_VHD)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: a VHD cannot have the source's %u-byte sectors; convert to VHDX, or "
                         "use --sector 512",
                         to, sector_bytes);
    return tool_fail(TOOL_EXIT_OK,
                     "warning: %s: a raw file does not record the source's %u-byte sectors; give "
                     "the guest that sector size",
                     to, sector_bytes);
}

int tool_convert(struct tool_options *options)
{
    const char *from = options->arguments[0], *to = options->arguments[1];
    struct vhd_image *source, *target;
    struct vhd_create_request request;
    enum vhd_format format =
        options->format != VHD_FORMAT_AUTO ? options->format : vhd_format_of_name(to);
    if (format == VHD_FORMAT_AUTO)
        return tool_fail(
            TOOL_EXIT_USAGE,
            "%s: cannot determine the format from the file name; use --format vhd, vhdx or raw",
            to);
    int exit_code = check_content(options, from);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = tool_open(options, from, 0, &source);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    exit_code = check_source(options, source);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = plan(options, source, format, &request);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = tool_create_image(to, &request, &target);
    if (exit_code == TOOL_EXIT_OK) {
        int result = copy(options, source, target);
        exit_code = result < 0 ? tool_close(target, to, tool_fail_file(to, result, NULL))
                               : tool_commit_image(target, to);
    }
    vhd_image_close(source);
    return exit_code;
}
