// SPDX-License-Identifier: Apache-2.0
// No subcommand takes an image away from a VM, or changes what one of its disks reads (rule 75).
#include <string.h>

#include "base/host/file_users.h"
#include "base/json.h"
#include "base/text.h"
#include "vhd/tool/tool.h"

static int refuse(struct json_object *row)
{
    return tool_fail(TOOL_EXIT_FAILURE, "%s: the VM %s uses this file (%s); " FILE_USERS_ADVICE,
                     json_text(row, "file"), json_text(row, "vm"), json_text(row, "use"));
}

static size_t count_uses(struct json_object *rows, const char *vm)
{
    size_t count = 0;
    for (size_t i = 0; i < json_object_array_length(rows); i++)
        count += strcmp(json_text(json_object_array_get_idx(rows, i), "directory"), vm) == 0;
    return count;
}

int tool_check_not_parent(const struct tool_options *options, const char *path)
{
    if (options->ignores_vms)
        return TOOL_EXIT_OK;
    struct json_object *rows = file_users_ask(path);
    if (rows == NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: " FILE_USERS_UNKNOWN, path);
    int exit_code = TOOL_EXIT_OK;
    for (size_t i = 0; exit_code == TOOL_EXIT_OK && i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        if (strcmp(json_text(row, "use"), "parent") == 0)
            exit_code = refuse(row);
    }
    json_object_put(rows);
    return exit_code;
}

// Each use of the child is one use of the parent. Any further one would see the parent change.
static int compare_users(const struct tool_options *options, struct json_object *of_child,
                         struct json_object *of_parent)
{
    if (options->is_delete && json_object_array_length(of_child) > 0)
        return refuse(json_object_array_get_idx(of_child, 0));
    for (size_t i = 0; i < json_object_array_length(of_parent); i++) {
        struct json_object *row = json_object_array_get_idx(of_parent, i);
        const char *vm = json_text(row, "directory");
        if (count_uses(of_parent, vm) > count_uses(of_child, vm))
            return refuse(row);
    }
    return TOOL_EXIT_OK;
}

int tool_check_merge(const struct tool_options *options, const char *path, struct vhd_image *parent)
{
    if (options->ignores_vms)
        return TOOL_EXIT_OK;
    TEXT(link, 32);
    text_add(&link, "/proc/self/fd/%d", vhd_posix_descriptor(vhd_image_file(parent)));
    struct json_object *of_child = file_users_ask(path);
    struct json_object *of_parent = of_child != NULL ? file_users_ask(link.bytes) : NULL;
    int exit_code = of_parent != NULL
                        ? compare_users(options, of_child, of_parent)
                        : tool_fail(TOOL_EXIT_FAILURE, "%s: " FILE_USERS_UNKNOWN, path);
    json_object_put(of_child);
    json_object_put(of_parent);
    return exit_code;
}
