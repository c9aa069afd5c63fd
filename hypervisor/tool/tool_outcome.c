// SPDX-License-Identifier: Apache-2.0
// What a verb says of how it went: sentences, or {"status": 1, "notes": [], "errors": ["..."],
// "codes": [2100], "code": 2100}. "codes" comes with the first error, and "code" with a failure.
// "warnings" comes with the first warning, and repeats those that the two lists have.
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/cli/report.h"
#include "base/escape.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/command_warning.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/events/command_cause.h"
#include "hypervisor/vm/log/vm_log.h"

static struct json_object *outcome; // NULL: people read it
static int first_code;

void tool_outcome_keep(void)
{
    if (outcome == NULL)
        outcome = json_tokener_parse("{\"status\": 0, \"notes\": [], \"errors\": []}");
}

bool tool_outcome_add(const char *name, struct json_object *value)
{
    if (outcome != NULL)
        json_object_object_add(outcome, name, value);
    else
        json_object_put(value);
    return outcome != NULL;
}

static void add_warnings(void)
{
    const struct paths *warnings = command_warnings();
    struct json_object *all = warnings->count > 0 ? json_add_array(outcome, "warnings") : NULL;
    for (size_t i = 0; i < warnings->count; i++)
        json_append_text(all, warnings->each[i]);
}

int tool_outcome_end(int status)
{
    if (outcome != NULL) {
        add_warnings();
        json_object_set_int(json_object_object_get(outcome, "status"), status);
        if (status != TOOL_EXIT_OK)
            json_add_signed(outcome, "code",
                            first_code != CODE_NONE     ? first_code
                            : status == TOOL_EXIT_USAGE ? CODE_USAGE
                                                        : CODE_FAILED);
        cli_json_print_line(outcome);
    }
    return status == TOOL_EXIT_OK && !cli_flush_output_with("lunvm", CODE_SUFFIX_OUTPUT)
               ? TOOL_EXIT_FAILURE
               : status;
}

// "codes" has one element for each of "errors": null for a warning.
static void keep_error(int code, const char *sentence)
{
    if (first_code == CODE_NONE)
        first_code = code;
    if (!json_object_object_get_ex(outcome, "codes", NULL))
        json_object_object_add(outcome, "codes", json_object_new_array());
    json_append_text(json_object_object_get(outcome, "errors"), sentence);
    json_object_array_add(json_object_object_get(outcome, "codes"),
                          code != CODE_NONE ? json_object_new_int(code) : NULL);
}

static void tell(bool is_error, int code, const char *format, va_list arguments)
{
    CLEANUP_FREE char *sentence = NULL;
    va_list again;
    va_copy(again, arguments);
    CHECK(vasprintf(&sentence, format, again) >= 0);
    va_end(again);
    if (is_error)
        command_event_note_error(sentence);
    if (code != CODE_NONE)
        cli_report_error(code, sentence);
    command_event_note_cause(command_cause_of(code));
    if (outcome != NULL && is_error)
        keep_error(code, sentence);
    else if (outcome != NULL)
        json_append_text(json_object_object_get(outcome, "notes"), sentence);
    TEXT(suffix, sizeof(CODE_SUFFIX_USAGE));
    if (code != CODE_NONE)
        text_add(&suffix, CODE_SUFFIX, code);
    CLEANUP_FREE char *line = NULL;
    CHECK(asprintf(&line, "%s%s%s\n", is_error ? "lunvm: " : "", format, suffix.bytes) >= 0);
    if (is_error && vm_log_has_begun())
        vm_log("%s%s", sentence, suffix.bytes);
    else if (is_error || outcome == NULL)
        escape_vfprintf(is_error ? stderr : stdout, line, arguments);
}

void tool_say(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(false, CODE_NONE, format, arguments);
    va_end(arguments);
}

static void warn(bool is_error, const char *format, va_list arguments)
{
    CLEANUP_FREE char *sentence = NULL;
    va_list again;
    va_copy(again, arguments);
    CHECK(vasprintf(&sentence, format, again) >= 0);
    va_end(again);
    // A service has its log, and would collect them without end.
    if (vm_log_has_begun() || command_warning_record(sentence))
        tell(is_error, CODE_NONE, format, arguments);
}

void tool_warn(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    warn(true, format, arguments);
    va_end(arguments);
}

void tool_say_warning(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    warn(false, format, arguments);
    va_end(arguments);
}

void tool_say_note(const char *line, size_t length)
{
    if (strncmp(line, NOTE_WARNING, strlen(NOTE_WARNING)) == 0)
        tool_say_warning("%.*s", (int)length, line);
    else
        tool_say("%.*s", (int)length, line);
}

int tool_fail(int code, const char *format, ...)
{
    va_list arguments;
    CHECK(code != CODE_NONE);
    va_start(arguments, format);
    tell(true, code, format, arguments);
    va_end(arguments);
    return TOOL_EXIT_FAILURE;
}

int tool_fail_why(int fallback, const struct text *why)
{
    return tool_fail(code_or(why, fallback), "%s", why->bytes);
}

int tool_refuse(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(true, CODE_USAGE, format, arguments);
    va_end(arguments);
    return TOOL_EXIT_USAGE;
}

int tool_conclude(bool is_done, int fallback, const struct text *why)
{
    if (is_done)
        return TOOL_EXIT_OK;
    return why->code == CODE_USAGE ? tool_refuse("%s", why->bytes) : tool_fail_why(fallback, why);
}

static void print_remark(void *context, enum remark_kind kind, int code, const char *sentence)
{
    (void)context;
    switch (kind) {
    case REMARK_NOTE:
        tool_say("%s", sentence);
        break;
    case REMARK_HINT:
        cli_report_error(CODE_NONE, sentence); // it may explain a failure
        escape_fprintf(stderr, "lunvm: %s\n", sentence);
        break;
    case REMARK_WARNING:
        tool_say_warning("warning: %s", sentence);
        break;
    case REMARK_NOTICE:
        tool_say_warning("%s", sentence);
        break;
    case REMARK_PROBLEM:
        tool_warn("warning: %s", sentence);
        break;
    case REMARK_CAUSE:
        tool_fail(code, "%s", sentence);
        break;
    }
}

const struct remarks tool_remarks = {.take = print_remark};
