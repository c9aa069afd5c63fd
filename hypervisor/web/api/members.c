// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/members.h"

#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"

struct json_object *members_parse(const char *bytes, size_t length, int depth, struct text *why)
{
    struct json_parsed parsed = json_parse(bytes, length, depth + 1, 0);
    if (parsed.value != NULL && parsed.end == length)
        return parsed.value;
    json_object_put(parsed.value);
    if (why == NULL)
        return NULL;
    if (parsed.error == json_tokener_error_depth)
        text_add(why, "it is nested more than %d deep", depth);
    else if (parsed.error == json_tokener_continue)
        text_add(why, "it is incomplete");
    else if (parsed.error == json_tokener_success)
        text_add(why, "it is not one object");
    else
        text_add(why, "%s at byte %zu", json_tokener_error_desc(parsed.error), parsed.end);
    return NULL;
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
