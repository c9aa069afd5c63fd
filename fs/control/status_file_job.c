// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_file_job.h"

#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "fs/control/status_volume.h"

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

static void look(const struct file_jobs *jobs, struct json_object *result)
{
    struct file_job_status status;
    file_jobs_status_get(jobs, &status);
    json_add_flag(result, "running", status.is_running);
    json_add_number(result, "offset", status.offset);
    if (!status.is_running && status.result != 0 && status.result != -ECANCELED)
        json_add_text(result, "ended_by", reason_of(status.result));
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
    if (strcmp(action, "start") == 0)
        error = file_jobs_start(jobs, kind, inode);
    else if (strcmp(action, "stop") == 0)
        file_jobs_cancel(jobs, inode);
    if (error == -EBUSY)
        *why = "another file is being defragmented or zeroed through this mount";
    look(jobs, result);
    return error == -EALREADY ? 0 : error;
}
