// SPDX-License-Identifier: Apache-2.0
#include "base/cli/report.h"

#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/child.h"
#include "base/json.h"
#include "base/text.h"

#define RESULT_START "{\"result\":"

enum { DECIMAL = 10, NUMBER_BYTES = 16 };

static struct {
    int file; // 0: there is none
    struct stat identity;
} report;

// A fork may have closed the descriptor, and have a disk under its number by now.
static bool is_open(void)
{
    struct stat now;
    return report.file > 0 && fstat(report.file, &now) == 0 &&
           now.st_dev == report.identity.st_dev && now.st_ino == report.identity.st_ino;
}

void cli_report_take(void)
{
    const char *number = secure_getenv(CLI_REPORT_VARIABLE);
    int file = number != NULL ? (int)strtol(number, NULL, DECIMAL) : 0;
    unsetenv(CLI_REPORT_VARIABLE);
    if (file > STDERR_FILENO && fstat(file, &report.identity) == 0 &&
        fcntl(file, F_SETFD, FD_CLOEXEC) == 0)
        report.file = file;
}

void cli_report_pass_on(void)
{
    TEXT(number, NUMBER_BYTES);
    text_add(&number, "%d", report.file);
    if (is_open() && fcntl(report.file, F_SETFD, 0) == 0)
        setenv(CLI_REPORT_VARIABLE, number.bytes, 1);
}

void cli_report_drop(void)
{
    if (is_open())
        close(report.file);
    report.file = 0;
}

// One write, so that the records of a command's processes do not mix.
static void append(const char *json)
{
    CLEANUP_FREE char *valid = escape_json(json);
    (void)!write(report.file, valid, strlen(valid) + 1);
}

void cli_report_result(const char *json)
{
    CLEANUP_FREE char *record = NULL;
    if (!is_open())
        return;
    CHECK(asprintf(&record, RESULT_START "%s}", json) >= 0);
    append(record);
}

void cli_report_error(int code, const char *sentence)
{
    if (!is_open())
        return;
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    json_add_text(record, "error", sentence);
    json_add_signed(record, "code", code);
    append(json_object_to_json_string(record));
}

static bool is_result(const char *record)
{
    return strncmp(record, RESULT_START, strlen(RESULT_START)) == 0;
}

struct json_object *cli_report_read_result(int file, size_t bytes_max)
{
    size_t length;
    CLEANUP_FREE char *all = child_read(file, SIZE_MAX, &length);
    const char *last = NULL;
    for (const char *at = all; at < all + length; at += strlen(at) + 1)
        last = is_result(at) ? at : last;
    CLEANUP_JSON struct json_object *record =
        last != NULL && strlen(last) <= bytes_max ? json_tokener_parse(last) : NULL;
    return json_object_get(json_object_object_get(record, "result"));
}

void cli_report_read_errors(int file, struct text *why)
{
    size_t length, before = why->length;
    CLEANUP_FREE char *all = child_read(file, SIZE_MAX, &length);
    for (const char *at = all; at < all + length; at += strlen(at) + 1) {
        CLEANUP_JSON struct json_object *record = is_result(at) ? NULL : json_tokener_parse(at);
        if (json_string(record, "error") != NULL)
            text_fail(why, (int)json_signed(record, "code"), "%s%s",
                      why->length > before ? "; " : "", json_text(record, "error"));
    }
}
