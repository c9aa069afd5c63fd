// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/json_lines.h"

#include <json-c/json.h>
#include <stdio.h>
#include <string.h>

void json_lines_print(struct json_object *object)
{
    puts(json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN));
    fflush(stdout);
    json_object_put(object);
}

void json_lines_print_member(const char *name, struct json_object *value)
{
    struct json_object *object = json_object_new_object();
    json_object_object_add(object, name, value);
    json_lines_print(object);
}

struct json_object *json_lines_next(const char **cursor)
{
    while (**cursor != '\0') {
        const char *line = *cursor;
        *cursor += strcspn(line, "\n");
        *cursor += **cursor == '\n';
        struct json_object *object = *line == '{' ? json_tokener_parse(line) : NULL;
        if (object != NULL)
            return object;
    }
    return NULL;
}

void json_lines_merge(const char *output, struct json_object *into)
{
    struct json_object *object;
    while ((object = json_lines_next(&output)) != NULL) {
        struct json_object_iter member;
        json_object_object_foreachC(object, member)
            json_object_object_add(into, member.key, json_object_get(member.val));
        json_object_put(object);
    }
}
