// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_file_job.h"

#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "fs/control/status.h"
#include "fs/control/status_volume.h"
#include "fs/walks/operation_fragments.h"

static const char *reason_of(int error)
{
    if (error == -EBUSY)
        return "the file is the disk of a VM on another node: run the command on that node";
    if (error == -ETXTBSY)
        return "a node that was writing the file has failed, and may return for its last writes: "
               "wait for it, or open the file for reading and writing, as the start of a VM does";
    if (error == -ENOSPC)
        return "the volume is nearly full";
    if (error == -EBADF)
        return "the file is no longer open";
    return error_text(error);
}

static void add_left(struct json_object *reasons, const char *name, struct defragment_left left)
{
    struct json_object *figures = json_add_object(reasons, name);
    json_add_number(figures, "extent_count", left.extent_count);
    json_add_number(figures, "bytes", left.bytes);
}

static void look(const struct file_jobs *jobs, enum file_job_kind kind, struct json_object *result)
{
    struct file_job_status status;
    file_jobs_status_get(jobs, &status);
    json_add_flag(result, "running", status.is_running);
    json_add_number(result, "offset", status.offset);
    if (!status.is_running && status.result != 0 && status.result != -ECANCELED)
        json_add_text(result, "ended_by", reason_of(status.result));
    if (kind != FILE_JOB_DEFRAGMENT)
        return;
    json_add_number(result, "moved_bytes", status.report.moved_bytes);
    struct json_object *reasons = json_add_object(result, "left");
    add_left(reasons, "shared", status.report.shared);
    add_left(reasons, "no_space", status.report.no_space);
}

int status_file_job(struct file_jobs *jobs, enum file_job_kind kind, struct json_object *arguments,
                    struct json_object *result, const char **why)
{
    struct json_object *number, *word;
    int error = 0;
    if (!json_object_object_get_ex(arguments, "inode", &number) ||
        !json_object_is_type(number, json_type_int) ||
        !json_object_object_get_ex(arguments, "action", &word)) {
        *why = "missing arguments: inode and action are required";
        return -EINVAL;
    }
    uint64_t inode = json_object_get_uint64(number);
    const char *action = json_object_get_string(word);
    struct file_job_options options = {json_number(arguments, "bytes_per_s"),
                                       json_flag(arguments, "unshare")};
    if (strcmp(action, "start") == 0)
        error = file_jobs_start(jobs, kind, inode, options);
    else if (strcmp(action, "stop") == 0)
        file_jobs_cancel(jobs, inode);
    if (error == -EBUSY)
        *why = "another file is being defragmented or zeroed through this mount";
    look(jobs, kind, result);
    return error == -EALREADY ? 0 : error;
}

int status_fragments(struct status_source *source, struct json_object *arguments,
                     struct json_object *result, const char **why)
{
    uint64_t count, inode = json_number(arguments, "inode");
    int error = inode != 0 ? operation_estimate_fragments(source->volume, inode, &count) : -EINVAL;
    if (error == 0)
        json_add_number(result, "mergeable_extents", count);
    else if (error == -EINVAL)
        *why = "invalid argument: inode must be the number of a regular file";
    return error;
}
