// SPDX-License-Identifier: Apache-2.0
#include <stdio.h>

#include "base/cli/json.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/json.h"
#include "vhd/edit/check.h"
#include "vhd/tool/tool.h"

struct tool_check {
    struct vhd_check check; // first
    bool is_json;
    struct json_object *findings;
};

static void report(struct vhd_check *check, const char *sentence)
{
    struct tool_check *tool = (struct tool_check *)check;
    json_append_text(tool->findings, sentence);
    if (!tool->is_json)
        escape_printf("%s\n", sentence);
}

static void print(const struct tool_check *tool, const char *path, const char *parent_problem)
{
    const struct vhd_check *check = &tool->check;
    TEXT(lost, 32);
    text_add_size(&lost, check->lost_bytes);
    if (parent_problem[0] != '\0')
        escape_printf("%s\n", parent_problem);
    if (check->lost_bytes > 0)
        printf("%s at the end of the file is unused and will be freed when the image is next "
               "written\n",
               lost.bytes);
    if (check->problem_count == 0 && parent_problem[0] == '\0')
        escape_printf("%s: no problems found\n", path);
    else if (check->problem_count > 0)
        escape_printf(
            "%s: %llu problem%s, %llu repaired\n", path, (unsigned long long)check->problem_count,
            check->problem_count == 1 ? "" : "s", (unsigned long long)check->repaired_count);
}

static void print_json(const struct tool_check *tool, const char *path, const char *parent_problem)
{
    struct json_object *object = json_object_new_object();
    json_add_text(object, "image", path);
    json_add_number(object, "problems", tool->check.problem_count);
    json_add_number(object, "repaired", tool->check.repaired_count);
    json_add_number(object, "unused_bytes", tool->check.lost_bytes);
    json_object_object_add(object, "findings", json_object_get(tool->findings));
    if (parent_problem[0] != '\0')
        json_add_text(object, "parent_problem", parent_problem);
    cli_json_print(object);
    json_object_put(object);
}

// Other errors say nothing about the image: it could not be read, or it is of a newer kind.
static bool is_damage(int error)
{
    return error_is_check(error) && error != -ERROR_IMAGE_FEATURE;
}

static int report_open_failure(struct tool_check *tool, const char *path, int error,
                               const struct text *why)
{
    int exit_code = tool_fail_file(path, error, why);
    if (!is_damage(error))
        return exit_code;
    if (tool->is_json) {
        tool->check.problem_count = 1;
        report(&tool->check, why->length > 0 ? why->bytes : error_text(error));
        print_json(tool, path, "");
    }
    return TOOL_EXIT_DAMAGED;
}

static int check_image(struct tool_check *tool, struct vhd_image *image, const char *path,
                       bool is_repair)
{
    struct vhd_posix_opener opener;
    struct vhd_check *check = &tool->check;
    TEXT(why, 1024);
    vhd_posix_opener_init(&opener, 0);
    vhd_chain_open_parents(&opener.opener, image, 0, &why);
    int result = vhd_check_image(image, is_repair, check);
    if (result < 0) {
        tool_fail_file(path, result, NULL);
        check->repaired_count = 0; // no repair is known to be durable
        // An incomplete check gives no verdict; a repair that failed leaves known damage.
        if (!is_damage(result) && (check->problem_count == 0 || !is_repair))
            return TOOL_EXIT_FAILURE;
        if (check->problem_count == 0) {
            check->problem_count = 1;
            report(check, error_text(result));
        }
    }
    (tool->is_json ? print_json : print)(tool, path, why.bytes);
    bool is_fine = check->problem_count == check->repaired_count && why.length == 0;
    return is_fine ? TOOL_EXIT_OK : TOOL_EXIT_DAMAGED;
}

int tool_check(struct tool_options *options)
{
    const char *path = options->arguments[0];
    struct tool_check tool = {
        .check.report = report, .is_json = options->is_json, .findings = json_object_new_array()};
    struct vhd_image *image;
    TEXT(why, 1024);
    unsigned flags = VHD_CHAIN_NO_PARENTS | (options->is_repair ? VHD_CHAIN_WRITABLE : 0);
    int result = tool_try_open(options, path, flags, &image, &why);
    int exit_code =
        result < 0 ? report_open_failure(&tool, path, result, &why)
                   : tool_close(image, path, check_image(&tool, image, path, options->is_repair));
    json_object_put(tool.findings);
    return exit_code;
}
