// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "fs/check/dump/image.h"
#include "fs/format/format_find.h"
#include "fs/tool/tool.h"

static int save_to(struct image_request *request, const char *path)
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
    printf("%llu blocks saved, %llu could not be\n", (unsigned long long)report.saved_count,
           (unsigned long long)report.skipped_count);
    if (report.misplaced_count > 0)
        printf("%llu names could not be given one of the right place: fsck.lunfs will say so\n",
               (unsigned long long)report.misplaced_count);
    return TOOL_EXIT_OK;
}

int tool_image(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    struct format_superblock_finding finding;
    char path[PATH_MAX];
    int exit_code = tool_parse(verb, argc, argv, 2, 2, &options);
    if (exit_code >= 0)
        return exit_code;
    if (!tool_target_device(options.arguments[0], path))
        return TOOL_EXIT_FAILURE;
    struct image_request request = {.path = path, .is_scrambled = options.scramble};
    request.device = tool_open_volume(path);
    if (request.device == NULL)
        return TOOL_EXIT_FAILURE;
    int result = format_superblock_find(request.device, NULL, &finding);
    exit_code = result == 0 ? save_to(&request, options.arguments[1])
                            : tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, error_text(result));
    block_device_close(request.device);
    return exit_code;
}
