// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/members.h"

#include <json-c/json.h>
#include <string.h>

#include "base/check.h"
#include "base/escape.h"
#include "base/text.h"

struct json_object *members_parse(const char *bytes, size_t length, int depth, struct text *why)
{
    struct json_tokener *tokener = json_tokener_new_ex(depth + 1);
    CHECK(tokener != NULL && length <= INT32_MAX);
    json_tokener_set_flags(tokener, JSON_TOKENER_STRICT);
    struct json_object *value = json_tokener_parse_ex(tokener, bytes, (int)length);
    enum json_tokener_error error = json_tokener_get_error(tokener);
    size_t end = json_tokener_get_parse_end(tokener);
    json_tokener_free(tokener);
    if (value != NULL && end == length)
        return value;
    json_object_put(value);
    if (why == NULL)
        return NULL;
    if (error == json_tokener_error_depth)
        text_add(why, "it is nested more than %d deep", depth);
    else if (error == json_tokener_continue)
        text_add(why, "it is incomplete");
    else if (error == json_tokener_success)
        text_add(why, "it is not one object");
    else
        text_add(why, "%s at byte %zu", json_tokener_error_desc(error), end);
    return NULL;
}

const char *member_text(struct json_object *object, const char *name)
{
    struct json_object *member = json_object_object_get(object, name);
    if (!json_object_is_type(member, json_type_string))
        return NULL;
    const char *text = json_object_get_string(member);
    return strlen(text) == (size_t)json_object_get_string_len(member) ? text : NULL;
}

int64_t member_number(struct json_object *object, const char *name)
{
    struct json_object *member = json_object_object_get(object, name);
    return json_object_is_type(member, json_type_int) ? json_object_get_int64(member) : 0;
}

char *members_to_text(struct json_object *value)
{
    return escape_json(json_object_to_json_string_ext(value, JSON_C_TO_STRING_PLAIN |
                                                                 JSON_C_TO_STRING_NOSLASHESCAPE));
}

void members_release(struct json_object **value)
{
    json_object_put(*value);
}
