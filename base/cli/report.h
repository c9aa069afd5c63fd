// SPDX-License-Identifier: Apache-2.0
// What a subcommand tells a program that has called it (request.h): its result and its errors, as
// data. They are appended to an inherited file, so they also arrive if the process is then killed,
// or has become another program. That may be of a later release, so records only gain members:
//
//   {"result": ...}                 what json.h prints; the last one counts
//   {"error": "...", "code": N}     each followed by a zero byte
#pragma once

#include <stddef.h>

struct json_object;
struct text;

// Has the number of the file's descriptor.
#define CLI_REPORT_VARIABLE "LUNFS_REPORT_FD"

// At the start of a subcommand. The programs that it runs do not inherit the file.
void cli_report_take(void);
// Before it becomes a program that continues its work.
void cli_report_pass_on(void);
// For a process that outlives it.
void cli_report_drop(void);

// These do nothing if nobody has asked for a report.
void cli_report_result(const char *json);
void cli_report_error(int code, const char *sentence);

// For the caller. The result is the caller's; NULL if there is none, or its record is longer.
struct json_object *cli_report_read_result(int file, size_t bytes_max);
// Adds the sentences as one. `why` gets the first code.
void cli_report_read_errors(int file, struct text *why);
