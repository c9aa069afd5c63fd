// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/members.h"

#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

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

static int code_of_status(int status)
{
    static const struct {
        int status, code;
    } rows[] = {{401, CODE_API_LOGIN},    {403, CODE_API_FORBIDDEN}, {404, CODE_API_NOT_FOUND},
                {409, CODE_API_CONFLICT}, {429, CODE_API_BUSY},      {500, CODE_FAILED},
                {502, CODE_FAILED},       {503, CODE_API_BUSY},      {504, CODE_API_BUSY},
                {507, CODE_VOLUME_FULL}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].status == status)
            return rows[i].code;
    }
    return CODE_API_REQUEST;
}

struct json_object *members_error(int status, int code, const char *sentence)
{
    struct json_object *error = json_object_new_object();
    json_add_text(error, "error", sentence);
    json_add_signed(error, "code", code != CODE_NONE ? code : code_of_status(status));
    return error;
}
