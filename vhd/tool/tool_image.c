// SPDX-License-Identifier: Apache-2.0
// Opening and making images by name, for all verbs.
#include <errno.h>

#include "base/error.h"
#include "base/host/clock.h"
#include "vhd/tool/tool.h"

const char *tool_format_text(enum vhd_format format)
{
    static const char *const texts[] = {"unknown", "raw", "vhd", "vhdx"};
    return texts[format];
}

// A signal stays pending until any stop request looks for it.
static void defer_signals(void)
{
    struct stop_request stop;
    stop_request_init(&stop);
}

int tool_try_open(const struct tool_options *options, const char *path, unsigned flags,
                  struct vhd_image **image, struct text *why)
{
    struct vhd_posix_opener opener;
    enum vhd_format format = options->from;
    if (format == VHD_FORMAT_AUTO)
        format = vhd_format_of_name(path);
    if (flags & VHD_CHAIN_WRITABLE) // closing restores the time that a VHD's children go by
        defer_signals();
    vhd_posix_opener_init(&opener, 0);
    return vhd_chain_open(&opener.opener, path, format, flags, image, why);
}

int tool_open(struct tool_options *options, const char *path, unsigned flags,
              struct vhd_image **image)
{
    TEXT(why, 1024);
    int result = tool_try_open(options, path, flags, image, &why);
    return result < 0 ? tool_fail_file(path, result, &why) : TOOL_EXIT_OK;
}

int tool_close(struct vhd_image *image, const char *path, int exit_code)
{
    int result = vhd_image_close(image);
    return result < 0 && exit_code == TOOL_EXIT_OK ? tool_fail_file(path, result, NULL) : exit_code;
}

// --- new files -------------------------------------------------------------------------------

int tool_create_file(const char *path, struct vhd_file **file)
{
    defer_signals(); // so that a temporary name is removed
    int result = vhd_posix_create_unnamed(path, file);
    return result < 0 ? tool_fail_file(path, result, NULL) : TOOL_EXIT_OK;
}

int tool_format_file(struct vhd_file *file, const char *path,
                     const struct vhd_create_request *request, struct vhd_image **image)
{
    TEXT(why, 1024);
    int result = vhd_create(file, request, &why);
    if (result < 0)
        vhd_file_close(file);
    else
        result = vhd_image_open(file, request->format, image, &why);
    return result < 0 ? tool_fail_file(path, result, &why) : TOOL_EXIT_OK;
}

int tool_create_image(const char *path, const struct vhd_create_request *request,
                      struct vhd_image **image)
{
    struct vhd_file *file;
    int exit_code = tool_create_file(path, &file);
    return exit_code == TOOL_EXIT_OK ? tool_format_file(file, path, request, image) : exit_code;
}

int tool_commit_image(struct vhd_image *image, const char *path)
{
    struct stop_request stop;
    stop_request_init(&stop);
    int result = vhd_image_flush(image);
    if (result == 0)
        result =
            stop_request_has_come(&stop) ? -ECANCELED : vhd_posix_commit(vhd_image_file(image));
    return tool_close(image, path, result < 0 ? tool_fail_file(path, result, NULL) : TOOL_EXIT_OK);
}

// --- progress --------------------------------------------------------------------------------

static bool report(struct vhd_progress *progress, uint64_t done_bytes, uint64_t total_bytes)
{
    struct tool_progress *tool = (struct tool_progress *)progress;
    progress_update(&tool->bar, clock_now_ns(CLOCK_MONOTONIC), done_bytes, total_bytes);
    return !stop_request_has_come(&tool->stop);
}

void tool_progress_init(struct tool_progress *progress, const struct tool_options *options,
                        const char *what)
{
    progress->progress.report = report;
    stop_request_init(&progress->stop);
    progress_init(&progress->bar);
    if (options->is_quiet)
        progress->bar.out = NULL;
    progress_begin(&progress->bar, what, "B");
}

void tool_progress_end(struct tool_progress *progress)
{
    progress_clear(&progress->bar);
}
