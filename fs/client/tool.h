// SPDX-License-Identifier: Apache-2.0
// What the subcommands of `lunfs` share. Each has a file in fs/tool, and a row in tool.c.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cli/cli.h"
#include "fs/client/tool_target.h"
#include "fs/protocol/promises/abilities.h"

// Exit codes of all verbs.
enum tool_exit {
    TOOL_EXIT_OK = 0,
    TOOL_EXIT_FAILURE = 1, // said why on standard error
    TOOL_EXIT_USAGE = 2,
    TOOL_EXIT_NOTHING =
        3, // `probe`: no lunfs volume, quiet; `export`: the offer is gone; `loop`: not attached
    TOOL_EXIT_DAMAGED = 4, // `scrub` has found something, as fsck.lunfs -n
};

// "lunfs: ..." on standard error; returns `exit_code`.
int tool_fail(int exit_code, const char *format, ...) __attribute__((format(printf, 2, 3)));
// "lunfs: warning: ..." on standard error, and recorded (fs/protocol/command_warning.h).
void tool_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));

struct due_jobs;
// The subcommand run-due, which a timer starts. Returns its exit code.
int tool_run_due(const struct due_jobs *jobs, const char *ability);
struct paths;
// For such jobs: adds the mount points, except those whose LUN hangs, which would keep the jobs of
// all others from running. False: it has printed an error for one of those.
bool tool_list_job_volumes(struct paths *mounts);
// After a command has accepted a job of that kind for `path`: warns unless promise_is_kept.
void tool_check_promise(const char *ability, const char *path);

// --- shared by verbs that show something -----------------------------------------------------

struct json_object;

// As tool_target_find(), but prints the error.
bool tool_find(const char *what, struct tool_target *target);
// Prints an answer as JSON and releases it.
int tool_print_json(struct json_object *result);
// Prints `result` if --json was given, else the line, escaped. Releases `result`. TOOL_EXIT_OK.
int tool_report(const struct cli_call *call, struct json_object *result, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// --json for a subcommand that has no result. Release 559a5fa accepted it there, so it stays.
extern const struct cli_option tool_no_result_options[];
// Prints an empty object if that option was given and `exit_code` is TOOL_EXIT_OK. Returns
// `exit_code`.
int tool_report_nothing(const struct cli_call *call, int exit_code);
// Each returns a new result with one member.
struct json_object *tool_result_text(const char *name, const char *text);
struct json_object *tool_result_number(const char *name, uint64_t number);
struct json_object *tool_result_flag(const char *name, bool flag);
// Reports the size of a volume that has grown.
int tool_report_size(const struct cli_call *call, const char *volume, uint64_t bytes);

// A line about the answer's member "freeze", if there is anything to say.
void tool_print_freeze(struct json_object *result);
// A line if the answer says that the volume needs fsck.lunfs.
void tool_print_needs_fsck(struct json_object *result);
