// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/child.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/cli/report.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/command_warning.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/tool/program/subcommands.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/state.h"

enum { VARIABLES_MAX = 7, RESULT_DEPTH = 16 };

bool web_child_is_lunvm(const struct cli_request *call)
{
    return strncmp(call->name, "lunvm ", strlen("lunvm ")) == 0;
}

static int run_lunfs(struct child *child, const struct request *request,
                     const struct cli_request *call, const struct child_options *options)
{
    CLEANUP_PATHS struct paths words = {.count = 0};
    struct child_options own = *options;
    TEXT(program, PATH_MAX);
    text_add(&program, "%s/lunfs", request->programs);
    own.program = program.bytes;
    cli_request_spell(call, "lunfs", &words);
    return child_start(child, (const char *const *)words.each, &own);
}

static int call_lunvm(struct child *child, const struct cli_request *call,
                      const struct child_options *options)
{
    int result = child_fork(child, options);
    if (result != 0 || child->pid != 0)
        return result;
    environ = (char **)options->environment;
    setenv(CLI_REPORT_VARIABLE, "3", 1);
    exit(tool_main(0, NULL, call));
}

bool web_child_start(struct child *child, const struct request *request,
                     const struct cli_request *call, int stream, int progress, struct text *why)
{
    TEXT(path, 2 * PATH_MAX);
    TEXT(user, PATH_MAX);
    TEXT(origin, PATH_MAX);
    TEXT(warnings, PATH_MAX);
    const char *variables[VARIABLES_MAX] = {path.bytes, user.bytes, origin.bytes, "LANG=C.UTF-8"};
    text_add(&path, "PATH=%s:%s", request->programs,
             getenv("PATH") ?: "/usr/sbin:/usr/bin:/sbin:/bin");
    text_add(&user, EVENT_USER_VARIABLE "=%s", request->caller.user);
    text_add(&origin, EVENT_ORIGIN_VARIABLE "=%s", request->caller.origin);
    if (progress >= 0) {
        text_add(&warnings, COMMAND_WARNINGS_VARIABLE "=%s", request->warnings);
        variables[4] = warnings.bytes;
        variables[5] = "LUNFS_PROGRESS_FD=4";
    }
    const struct child_options options = {
        .input = stream >= 0 ? stream : CHILD_NOTHING,
        .output = stream >= 0 ? stream : CHILD_CAPTURED,
        .errors = CHILD_CAPTURED,
        .files = {CHILD_CAPTURED, progress >= 0 ? progress : 0},
        .environment = variables,
        .directory = STATE_EMPTY,
        .closes_files = true,
        .has_session = true,
    };
    int result = web_child_is_lunvm(call) ? call_lunvm(child, call, &options)
                                          : run_lunfs(child, request, call, &options);
    if (result != 0)
        text_fail(why, CODE_PROGRAM_MISSING, "cannot run `%s`: %s", call->name, strerror(-result));
    return result == 0;
}

bool web_child_run(struct child *child, const struct request *request,
                   const struct cli_request *call, struct text *why)
{
    if (!web_child_start(child, request, call, -1, -1, why))
        return false;
    if (child_finish(child, WEB_QUERY_S * 1000))
        return true;
    text_fail(why, CODE_VOLUME_UNAVAILABLE,
              "`%s` did not finish in %d s; the volume may be waiting for a LUN or a node",
              call->name, WEB_QUERY_S);
    return false;
}

char *web_child_output(const struct child *child, size_t *length)
{
    return child->output > 0 && lseek(child->output, 0, SEEK_SET) == 0
               ? state_read(child->output, WEB_OUTPUT_BYTES, length)
               : NULL;
}

// lunfs makes no report.
struct json_object *web_child_result(const struct child *child, size_t bytes_max)
{
    size_t length;
    struct json_object *result = cli_report_read_result(child->report, bytes_max);
    CLEANUP_FREE char *output = result == NULL ? web_child_output(child, &length) : NULL;
    return output != NULL && length <= bytes_max ? members_parse(output, length, RESULT_DEPTH, NULL)
                                                 : result;
}

// Standard error has the words of lunfs, or of a lunvm that has crashed.
void web_child_add_failure(const struct child *child, struct text *why)
{
    size_t before = why->length;
    TEXT(errors, PATH_MAX);
    cli_report_read_errors(child->report, why);
    if (why->length > before)
        return;
    if (child_add_errors(child, "lunfs: ", &errors)) {
        const char *hint = strstr(errors.bytes, " (see 'lunfs"); // to --help
        text_add(why, "%.*s", (int)(hint != NULL ? (size_t)(hint - errors.bytes) : errors.length),
                 errors.bytes);
    } else if (child->signal != 0 || child->status > 128) {
        text_fail(why, CODE_PROGRAM_FAILED, "the command was ended by signal %d",
                  child->signal != 0 ? child->signal : child->status - 128);
    } else {
        text_fail(why, CODE_PROGRAM_FAILED, "the command exited with status %d", child->status);
    }
}
