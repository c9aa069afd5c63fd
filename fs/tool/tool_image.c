// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/plural.h"
#include "fs/check/dump/image.h"
#include "fs/client/tool.h"
#include "fs/format/format_find.h"

static int print_json(const struct image_report *report)
{
    struct json_object *result = tool_result_number("saved_blocks", report->saved_count);
    json_add_number(result, "skipped_blocks", report->skipped_count);
    json_add_number(result, "misplaced_names", report->misplaced_count);
    return tool_print_json(result);
}

static int save_to(const struct cli_call *call, struct image_request *request, const char *path)
{
    struct image_report report;
    request->out = path_named_open(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    if (request->out < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, path_beneath_error_text(-errno));
    int result = image_save(request, &report);
    close(request->out);
    if (result < 0) {
        path_named_unlink(path);
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
    }
    if (cli_has(call, "json"))
        return print_json(&report);
    printf("%llu block%s saved, %llu unreadable\n", (unsigned long long)report.saved_count,
           plural_s(report.saved_count), (unsigned long long)report.skipped_count);
    if (report.misplaced_count > 0)
        printf("%llu name%s could not be scrambled to a matching hash; fsck.lunfs will report this "
               "on the image\n",
               (unsigned long long)report.misplaced_count, plural_s(report.misplaced_count));
    return TOOL_EXIT_OK;
}

static int run_image(const struct cli_call *call)
{
    struct format_superblock_finding finding;
    char path[PATH_MAX];
    if (!tool_target_device(call->operands[0], path))
        return TOOL_EXIT_FAILURE;
    struct image_request request = {.path = path, .is_scrambled = cli_has(call, "scramble")};
    request.device = tool_open_volume(path);
    if (request.device == NULL)
        return TOOL_EXIT_FAILURE;
    int result = format_superblock_find(request.device, NULL, &finding);
    int exit_code = result == 0 ? save_to(call, &request, call->operands[1])
                                : tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
    block_device_close(request.device);
    return exit_code;
}

static const struct cli_option image_options[] = {
    {.name = "scramble",
     .help = "Replace all names with others of the same length",
     .details =
         "This covers the names of files, attributes, nodes and hosts, the label, the targets of "
         "symbolic links and the values of attributes. The image shows the volume after journal "
         "replay. fsck.lunfs finds the same problems in it, and it can be mounted. The structure, "
         "sizes, times, modes, owner IDs, access control lists and the volume's UUID are kept."},
    {0},
};

const struct cli_command tool_image_command = {
    .name = "image",
    .operands = "DEVICE FILE",
    .summary = "Save a volume's metadata, without data, for a bug report",
    .examples = "lunfs image /dev/mapper/lun0 /tmp/lun0.image --scramble\n",
    .options = {image_options, cli_json_options},
    .run = run_image,
};
