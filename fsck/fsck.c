// SPDX-License-Identifier: Apache-2.0
// fsck.lunfs: options, the device, one check.
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>

#include "base/block/device_stack.h"
#include "base/cleanup.h"
#include "base/cli/cli.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/memory.h"
#include "base/runtime/environment_tool.h"
#include "fs/check/check.h"
#include "fs/probe/signatures.h"
#include "fsck/check_run.h"
#include "fsck/json_report.h"
#include "fsck/repair/losses.h"
#include "fsck/rescue.h"

static int refuse(const struct fsck_options *options, int error)
{
    const char *why = error == -EBUSY     ? "the device is in use on this host"
                      : error == -ENOTBLK ? "not a block device or a regular file"
                      : error == -EINVAL  ? "the device has sectors larger than 4096 bytes"
                                          : error_text(error);
    escape_fprintf(stderr, "fsck.lunfs: %s: %s\n", options->path, why);
    return FSCK_EXIT_OPERATIONAL;
}

static unsigned open_flags(const struct fsck_options *options)
{
    return BLOCK_DEVICE_ALLOW_BUFFERED |
           (options->no_changes ? BLOCK_DEVICE_READ_ONLY : BLOCK_DEVICE_EXCLUSIVE);
}

static int open_device(const struct fsck_options *options, struct block_device **device)
{
    int result = block_device_file_open(options->path, open_flags(options), device);
    if (result < 0)
        return refuse(options, result);
    if (options->no_changes || flock(block_device_file_descriptor(*device), LOCK_EX | LOCK_NB) == 0)
        return -1;
    block_device_close(*device);
    escape_fprintf(stderr, "fsck.lunfs: %s: the device is locked by another program\n",
                   options->path);
    return FSCK_EXIT_OPERATIONAL;
}

static uint64_t io_max_ns(const struct block_device *device)
{
    return device_stack_read(block_device_file_descriptor(device)).timeouts.try_ms * 1000000;
}

// Before a repair it is a reason to think twice; afterwards other programs would still act on it.
static void warn_of_signature(const struct check *check, const char *advice)
{
    TEXT(what, 128);
    if (signatures_find(check->options->path, &what) > 0)
        escape_fprintf(check->out, "warning: %s also contains %s: %s\n", check->options->path,
                       what.bytes, advice);
}

static int check_device(struct check *check)
{
    CLEANUP_FREE struct rescue *rescue = memory_new(sizeof(*rescue));
    progress_init(&check->progress);
    int result = rescue_open(rescue, check, open_flags(check->options));
    if (result == -ECANCELED) {
        check_fail(check, result, "the search for the volume was interrupted");
        return FSCK_EXIT_CANCELLED;
    }
    if (result != 0)
        return FSCK_EXIT_OPERATIONAL;
    if (check->rescued != NULL && check->rescued->is_lost)
        warn_of_signature(check, "the repair destroys it");
    TEXT(ignored, 1);
    check->has_no_other_signature = signatures_find(check->options->path, &ignored) == 0;
    int status = check_run(check);
    if (status == FSCK_EXIT_CORRECTED && check->options->restore_path == NULL)
        warn_of_signature(check, "remove that signature with wipefs, then run 'lunfs protect'");
    return lun_labels_mend(&rescue->labels, check->options, check->environment, check->out, status);
}

int main(int argc, char **argv)
{
    struct fsck_options options;
    int status = fsck_options_parse(argc, argv, &options);
    if (status >= 0)
        return status;
    struct log log;
    struct stop_request stop;
    struct block_device *device;
    stop_request_init(&stop);
    log_init_stderr(&log, options.is_verbose ? LOG_LEVEL_NOTICE : LOG_LEVEL_ERROR);
    struct check *check = calloc(1, sizeof(*check));
    if (check == NULL)
        return refuse(&options, -ENOMEM);
    check->options = &options;
    check->log = &log;
    check->out = stdout;
    check->stop = &stop;
    struct losses losses = {};
    check->losses = &losses;
    struct json_report report;
    if (options.is_json)
        json_report_begin(&report, check);
    status = open_device(&options, &device);
    if (status < 0) {
        check->device = device;
        check->environment = environment_tool_new();
        check->io_max_ns = io_max_ns(device);
        check->reads_ahead = true;
        status = check_device(check);
        environment_tool_free(check->environment);
        block_device_close(device);
    }
    if (options.is_json)
        json_report_end(&report, check, status);
    losses_deinit(&losses);
    free(check);
    return cli_flush_output("fsck.lunfs") ? status : status | FSCK_EXIT_OPERATIONAL;
}
