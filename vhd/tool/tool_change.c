// SPDX-License-Identifier: Apache-2.0
// The verbs that change one image where it is: resize, compact.
#include <stdio.h>

#include "base/cli/json.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/json.h"
#include "vhd/edit/compact.h"
#include "vhd/edit/resize.h"
#include "vhd/tool/tool.h"

int tool_resize(struct tool_options *options)
{
    const char *path = options->arguments[0], *size = options->arguments[1];
    struct vhd_image *image;
    uint64_t bytes;
    TEXT(why, 1024);
    int exit_code = tool_open(options, path, VHD_CHAIN_WRITABLE, &image);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    uint64_t old_bytes = vhd_image_map(image)->size_bytes;
    if (!value_parse_new_size(size, NULL, old_bytes, &bytes, &why)) {
        exit_code = cli_refuse(options->call, "%s", why.bytes);
    } else if (bytes < old_bytes && !options->is_shrink) {
        exit_code = tool_fail(TOOL_EXIT_FAILURE,
                              "%s: the disk has %llu bytes; use --shrink to make it smaller and "
                              "discard the data beyond the new end",
                              path, (unsigned long long)old_bytes);
    } else {
        exit_code = tool_check_not_parent(options, path);
    }
    if (exit_code == TOOL_EXIT_OK) {
        int result = vhd_resize(image, bytes, &why);
        if (result < 0)
            exit_code = tool_fail_file(path, result, &why);
    }
    return tool_close(image, path, exit_code);
}

static void print_compacted(const struct tool_options *options, uint64_t old_bytes, uint64_t bytes)
{
    if (options->is_json) {
        struct json_object *object = json_object_new_object();
        json_add_text(object, "image", options->arguments[0]);
        json_add_number(object, "old_file_bytes", old_bytes);
        json_add_number(object, "file_bytes", bytes);
        cli_json_print(object);
        json_object_put(object);
    } else if (!options->is_quiet) {
        TEXT(text, 128);
        text_add_size(&text, old_bytes);
        text_add(&text, " -> ");
        text_add_size(&text, bytes);
        escape_printf("%s: %s\n", options->arguments[0], text.bytes);
    }
}

int tool_compact(struct tool_options *options)
{
    const char *path = options->arguments[0];
    struct vhd_image *image;
    struct vhd_information information;
    struct tool_progress progress;
    int exit_code = tool_open(options, path, VHD_CHAIN_WRITABLE, &image);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    vhd_image_information(image, &information);
    if (information.block_bytes == 0 || information.kind == VHD_FIXED) {
        exit_code = tool_fail(TOOL_EXIT_FAILURE,
                              "%s: a fixed or raw image cannot be compacted; use `lunvhd convert` "
                              "to create a dynamic one",
                              path);
        return tool_close(image, path, exit_code);
    }
    tool_progress_init(&progress, options, "compacting");
    int result = vhd_compact(image, &progress.progress);
    tool_progress_end(&progress);
    if (result < 0)
        exit_code = tool_fail_file(path, result, NULL);
    uint64_t now_bytes = vhd_image_file(image)->size_bytes;
    exit_code = tool_close(image, path, exit_code);
    if (exit_code == TOOL_EXIT_OK)
        print_compacted(options, information.file_bytes, now_bytes);
    return exit_code;
}
