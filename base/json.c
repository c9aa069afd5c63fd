// SPDX-License-Identifier: Apache-2.0
#include "base/json.h"

#include <string.h>

#include "base/check.h"

// --- building ------------------------------------------------------------------------------------

static struct json_object *new_text(const char *text)
{
    return text != NULL ? json_object_new_string(text) : NULL;
}

static struct json_object *add(struct json_object *object, const char *name,
                               struct json_object *value)
{
    json_object_object_add(object, name, value);
    return value;
}

void json_add_text(struct json_object *object, const char *name, const char *text)
{
    add(object, name, new_text(text));
}

void json_add_number(struct json_object *object, const char *name, uint64_t number)
{
    add(object, name, json_object_new_uint64(number));
}

void json_add_signed(struct json_object *object, const char *name, int64_t number)
{
    add(object, name, json_object_new_int64(number));
}

void json_add_flag(struct json_object *object, const char *name, bool flag)
{
    add(object, name, json_object_new_boolean(flag));
}

struct json_object *json_add_object(struct json_object *object, const char *name)
{
    return add(object, name, json_object_new_object());
}

struct json_object *json_add_array(struct json_object *object, const char *name)
{
    return add(object, name, json_object_new_array());
}

void json_append_text(struct json_object *array, const char *text)
{
    json_object_array_add(array, new_text(text));
}

struct json_object *json_append_object(struct json_object *array)
{
    struct json_object *object = json_object_new_object();
    json_object_array_add(array, object);
    return object;
}

// --- reading -------------------------------------------------------------------------------------

const char *json_text(struct json_object *object, const char *name)
{
    return json_text_or(object, name, "");
}

const char *json_text_or(struct json_object *object, const char *name, const char *fallback)
{
    const char *text = json_object_get_string(json_object_object_get(object, name));
    return text != NULL ? text : fallback;
}

unsigned long long json_number(struct json_object *object, const char *name)
{
    return json_object_get_uint64(json_object_object_get(object, name));
}

int64_t json_signed(struct json_object *object, const char *name)
{
    return json_object_get_int64(json_object_object_get(object, name));
}

bool json_flag(struct json_object *object, const char *name)
{
    return json_object_get_boolean(json_object_object_get(object, name));
}

const char *json_string(struct json_object *object, const char *name)
{
    struct json_object *member = json_object_object_get(object, name);
    if (!json_object_is_type(member, json_type_string))
        return NULL;
    const char *text = json_object_get_string(member);
    return strlen(text) == (size_t)json_object_get_string_len(member) ? text : NULL;
}

size_t json_length(struct json_object *array)
{
    return json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
}

struct json_object *json_at(struct json_object *array, size_t index)
{
    return index < json_length(array) ? json_object_array_get_idx(array, index) : NULL;
}

unsigned json_count(struct json_object *object, const char *name)
{
    return (unsigned)json_length(json_object_object_get(object, name));
}

struct json_object *json_element(struct json_object *object, const char *name, size_t index)
{
    return json_at(json_object_object_get(object, name), index);
}

// --- parsing -------------------------------------------------------------------------------------

struct json_parsed json_parse(const char *bytes, size_t length, int depth, int flags)
{
    struct json_parsed parsed = {.line = 1};
    struct json_tokener *parser = json_tokener_new_ex(depth);
    CHECK(parser != NULL && length <= INT32_MAX);
    json_tokener_set_flags(parser, JSON_TOKENER_STRICT | flags);
    parsed.value = json_tokener_parse_ex(parser, bytes, (int)length);
    parsed.error = json_tokener_get_error(parser);
    parsed.end = json_tokener_get_parse_end(parser);
    json_tokener_free(parser);
    for (size_t i = 0; i < parsed.end && i < length; i++)
        parsed.line += bytes[i] == '\n';
    return parsed;
}
