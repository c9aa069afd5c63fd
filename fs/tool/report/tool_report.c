// SPDX-License-Identifier: Apache-2.0
// lunfs report: writes the sections of a bug report into one text file, without secrets.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/cli/version.h"
#include "base/escape.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/doctor/facts.h"
#include "fs/tool/report/redact.h"
#include "fs/tool/report/sections.h"

enum { SECTION_BYTES_MAX = 1 << 20, REPORT_BYTES_MAX = 16 << 20 };

struct origin {
    char host_name[HOST_NAME_MAX + 1];
    char time[32];
};

static void write_ending(const struct task *task, FILE *out)
{
    if (task->end == TASK_TIMED_OUT)
        fputs("[timed out]\n", out);
    else if (task->end == TASK_TRUNCATED)
        fputs("[the rest is too long]\n", out);
    else if (task->end != TASK_EXITED)
        fputs("[failed]\n", out);
    else if (task->exit_code == TASK_NOT_INSTALLED)
        fputs("[not installed]\n", out);
    else if (task->exit_code != 0)
        fprintf(out, "[exit status %d]\n", task->exit_code);
}

// Redacts before it shortens, so that a secret is never separated from its label. Logs have their
// newest lines last, so the end is kept. Returns the number of bytes kept.
static size_t write_output(const struct paths *secrets, const struct task *task, size_t bytes_max,
                           FILE *out)
{
    CLEANUP_FREE char *clean = NULL;
    size_t length = 0;
    FILE *buffer = open_memstream(&clean, &length);
    if (buffer == NULL)
        return 0;
    redact_write(secrets, task->output, task->length, buffer);
    if (fclose(buffer) != 0)
        return 0;
    const char *start = clean;
    if (length > bytes_max) {
        start = strchr(clean + length - bytes_max - 1, '\n') + 1;
        fputs("[the beginning is left out]\n", out);
    }
    fputs(start, out);
    return strlen(start);
}

static void write_report(const struct host_facts *host, const struct origin *origin, FILE *out)
{
    CLEANUP_PATHS struct paths secrets = {0};
    struct sections sections;
    size_t left = REPORT_BYTES_MAX;
    sections_learn_secrets(&secrets);
    sections_collect(&sections, host);
    escape_fprintf(out, "lunfs %s report of %s at %s\n", LUNFS_VERSION, origin->host_name,
                   origin->time);
    if (geteuid() != 0)
        fputs("Collected without root privileges: parts are missing.\n", out);
    for (size_t i = 0; i < sections.titles.count; i++) {
        escape_fprintf(out, "\n===== %s\n", sections.titles.each[i]);
        left -= write_output(&secrets, &sections.tasks[i],
                             left < SECTION_BYTES_MAX ? left : SECTION_BYTES_MAX, out);
        write_ending(&sections.tasks[i], out);
    }
    sections_deinit(&sections);
}

static int write_file(const struct cli_call *call, const struct host_facts *host,
                      const struct origin *origin, const char *path)
{
    int descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *out = descriptor >= 0 ? fdopen(descriptor, "w") : NULL;
    if (out == NULL)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "cannot create %s: %s; choose another name with --output", path,
                         strerror(errno));
    write_report(host, origin, out);
    bool has_failed = ferror(out) != 0;
    if (fclose(out) != 0 || has_failed) {
        int error = errno;
        unlink(path);
        return tool_fail(TOOL_EXIT_FAILURE, "cannot write %s: %s", path, strerror(error));
    }
    return tool_report(call, tool_result_text("file", path),
                       "Wrote %s%s. It has host names, addresses and file names: read it before "
                       "you send it.",
                       path, geteuid() != 0 ? ", but only root can collect everything" : "");
}

static int write_to(const struct cli_call *call, const struct host_facts *host, const char *output)
{
    struct origin origin = {0};
    struct tm now;
    TEXT(name, PATH_MAX);
    gethostname(origin.host_name, sizeof(origin.host_name) - 1);
    strftime(origin.time, sizeof(origin.time), "%Y%m%dT%H%M%SZ",
             gmtime_r(&(time_t){time(NULL)}, &now));
    text_add(&name, "lunfs-report-%s-%s.txt", origin.host_name, origin.time);
    if (output == NULL || strcmp(output, "-") != 0)
        return write_file(call, host, &origin, output != NULL ? output : name.bytes);
    write_report(host, &origin, stdout);
    return TOOL_EXIT_OK;
}

static int run_report(const struct cli_call *call)
{
    const char *output = cli_value(call, "output");
    struct host_facts host;
    TEXT(why, 512);
    if (output != NULL && strcmp(output, "-") == 0 && cli_has(call, "json"))
        return cli_refuse(call, "--json cannot be combined with --output -");
    int exit_code = host_facts_collect(&host, call->operands[0], &why)
                        ? write_to(call, &host, output)
                        : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    host_facts_deinit(&host);
    return exit_code;
}

static const struct cli_option report_options[] = {
    {.name = "output",
     .letters = "o",
     .value = "FILE",
     .help = "File to create, or - for standard output (default: lunfs-report-HOST-TIME.txt)",
     .details = "An existing file is never replaced."},
    {0},
};

const struct cli_command tool_report_command = {
    .name = "report",
    .operands = "[MOUNT|DEVICE]",
    .summary = "Collect what a bug report needs, without secrets",
    .notes = "Run it on every host, before restarting anything.",
    .examples = "lunfs report\n"
                "lunfs report /vm --output /tmp/n1.txt\n",
    .options = {report_options, cli_json_options},
    .run = run_report,
};
