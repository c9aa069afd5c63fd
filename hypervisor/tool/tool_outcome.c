// SPDX-License-Identifier: Apache-2.0
// What a verb says of how it went: sentences, or {"status": 1, "notes": [], "errors": ["..."]}.
#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/escape.h"
#include "base/json.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/log/vm_log.h"

static struct json_object *outcome; // NULL: people read it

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

int tool_outcome_end(int status)
{
    if (outcome != NULL) {
        json_object_set_int(json_object_object_get(outcome, "status"), status);
        cli_json_print_line(outcome);
    }
    return status;
}

static void tell(bool is_error, const char *format, va_list arguments)
{
    CLEANUP_FREE char *sentence = NULL;
    va_list again;
    va_copy(again, arguments);
    CHECK(vasprintf(&sentence, format, again) >= 0);
    va_end(again);
    if (is_error)
        command_event_note_error(sentence);
    if (outcome != NULL)
        json_append_text(json_object_object_get(outcome, is_error ? "errors" : "notes"), sentence);
    CLEANUP_FREE char *line = NULL;
    CHECK(asprintf(&line, "%s%s\n", is_error ? "lunvm: " : "", format) >= 0);
    if (is_error && vm_log_has_begun())
        vm_log("%s", sentence);
    else if (is_error || outcome == NULL)
        escape_vfprintf(is_error ? stderr : stdout, line, arguments);
}

void tool_say(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(false, format, arguments);
    va_end(arguments);
}

int tool_fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(true, format, arguments);
    va_end(arguments);
    return TOOL_EXIT_FAILURE;
}

int tool_refuse(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(true, format, arguments);
    va_end(arguments);
    return TOOL_EXIT_USAGE;
}
