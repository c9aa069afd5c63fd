// SPDX-License-Identifier: Apache-2.0
// The verbs defrag and zero of the control protocol: {"inode", "action": "start", "look" or "stop"}
// answers {"running", "offset": how far it is, "ended_by": if the last job failed}. A start of what
// runs already is a look. A defragmentation has more members (docs/reference/control-protocol.md).
#pragma once

#include "fs/operations/file_job.h"

struct json_object;
struct status_source;

int status_file_job(struct file_jobs *jobs, enum file_job_kind kind, struct json_object *arguments,
                    struct json_object *result, const char **why);
// The verb fragments: {"inode"} answers {"mergeable_extents"}, an estimate.
int status_fragments(struct status_source *source, struct json_object *arguments,
                     struct json_object *result, const char **why);
