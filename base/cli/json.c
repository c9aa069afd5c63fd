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

void cli_json_add_text(struct json_object *object, const char *name, const char *text)
{
    json_object_object_add(object, name, text != NULL ? json_object_new_string(text) : NULL);
}

void cli_json_add_number(struct json_object *object, const char *name, uint64_t number)
{
    json_object_object_add(object, name, json_object_new_uint64(number));
}

void cli_json_add_flag(struct json_object *object, const char *name, bool flag)
{
    json_object_object_add(object, name, json_object_new_boolean(flag));
}
