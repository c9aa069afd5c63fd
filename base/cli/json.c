// SPDX-License-Identifier: Apache-2.0
#include "base/cli/json.h"

#include <json-c/json.h>
#include <stdio.h>

#include "base/cli/report.h"
#include "base/escape.h"

static void print(struct json_object *value, int style)
{
    const char *json =
        json_object_to_json_string_ext(value, style | JSON_C_TO_STRING_NOSLASHESCAPE);
    cli_report_result(json);
    escape_puts_json(json);
}

void cli_json_print(struct json_object *value)
{
    print(value, JSON_C_TO_STRING_PRETTY);
}

void cli_json_print_line(struct json_object *value)
{
    print(value, JSON_C_TO_STRING_PLAIN);
    fflush(stdout);
}
