// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/status_json.h"

#include <json-c/json.h>

void status_add_text(struct json_object *object, const char *name, const char *text)
{
    json_object_object_add(object, name, json_object_new_string(text));
}

void status_add_number(struct json_object *object, const char *name, uint64_t number)
{
    json_object_object_add(object, name, json_object_new_uint64(number));
}

void status_add_flag(struct json_object *object, const char *name, int flag)
{
    json_object_object_add(object, name, json_object_new_boolean(flag));
}
