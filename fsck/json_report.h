// SPDX-License-Identifier: Apache-2.0
// fsck.lunfs --json: collects what a check would print, and prints it as one object at the end.
// The members are listed in fsck.lunfs(8).
#pragma once

#include "fs/check/check.h"

struct json_object;

struct json_report {
    struct problem_sink sink; // first
    struct json_object *problems;
    char *messages; // the buffer of check->out
    size_t message_bytes;
};

// Redirects the check's problems and its `out` to the report.
void json_report_begin(struct json_report *report, struct check *check);
// Prints the report on standard output and frees it. `status` is the program's exit status.
void json_report_end(struct json_report *report, struct check *check, int status);
