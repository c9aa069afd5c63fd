// SPDX-License-Identifier: Apache-2.0
#include "base/cli/json.h"

#include <json-c/json.h>
#include <stdio.h>

#include "base/escape.h"

void cli_json_print(struct json_object *value)
{
    escape_puts_json(json_object_to_json_string_ext(value, JSON_C_TO_STRING_PRETTY |
                                                               JSON_C_TO_STRING_NOSLASHESCAPE));
}

void cli_json_print_line(struct json_object *value)
{
    escape_puts_json(json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE));
    fflush(stdout);
}
