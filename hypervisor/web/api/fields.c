// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/fields.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"

enum { NUMBER_DIGITS_MAX = 18 };

static const struct field wait_field = {.name = "wait", .kind = FIELD_NUMBER};

static bool refuse(const struct field *field, const char *problem, struct text *why)
{
    text_add(why, "'%s' %s", field->name, problem);
    return false;
}

static bool is_number(const char *text)
{
    size_t digits = strspn(text, "0123456789");
    return digits > 0 && digits <= NUMBER_DIGITS_MAX && text[digits] == '\0';
}

static bool add_item(struct json_object *items, const struct field *field, struct json_object *item,
                     struct text *why)
{
    const char *text = json_object_get_string(item);
    bool is_string = json_object_is_type(item, json_type_string);
    bool may_be_number = field->kind == FIELD_NUMBER || field->kind == FIELD_TEXT ||
                         field->kind == FIELD_DISK || field->kind == FIELD_OWN_DISK;
    if (field->kind == FIELD_SWITCH && json_object_is_type(item, json_type_boolean))
        text = json_object_get_boolean(item) ? "on" : "off";
    else if (!is_string && !(may_be_number && json_object_is_type(item, json_type_int)))
        return refuse(field,
                      field->kind == FIELD_NUMBER ? "must be a whole number" : "must be a string",
                      why);
    if (is_string && strlen(text) != (size_t)json_object_get_string_len(item))
        return refuse(field, "contains a zero byte", why);
    if (field->kind != FIELD_CONTENT && strlen(text) > WEB_TEXT_BYTES) {
        text_add(why, "'%s' is longer than %d bytes", field->name, WEB_TEXT_BYTES);
        return false;
    }
    if (field->kind == FIELD_NUMBER && !is_number(text))
        return refuse(field, "must be a whole number that is not negative", why);
    json_append_text(items, text);
    return true;
}

// In a query, a flag without a value is set.
static bool add_flag(struct json_object *values, const struct field *field,
                     struct json_object *given, struct text *why)
{
    const char *text = json_object_get_string(given);
    if (strcmp(text, "false") == 0 || strcmp(text, "0") == 0)
        return true;
    if (strcmp(text, "true") != 0 && strcmp(text, "1") != 0 && text[0] != '\0')
        return refuse(field, "must be true or false", why);
    json_add_array(values, field->name);
    return true;
}

static bool add_field(struct json_object *values, const struct field *field,
                      struct json_object *given, struct text *why)
{
    if (given == NULL)
        return true;
    if (field->kind == FIELD_FLAG)
        return add_flag(values, field, given, why);
    bool is_list = field->repeats && json_object_is_type(given, json_type_array);
    size_t count = is_list ? json_object_array_length(given) : 1;
    if (count > WEB_LIST_ITEMS) {
        text_add(why, "'%s' has more than %d items", field->name, WEB_LIST_ITEMS);
        return false;
    }
    if (count == 0)
        return true;
    struct json_object *items = json_object_new_array();
    json_object_object_add(values, field->name, items);
    for (size_t i = 0; i < count; i++) {
        if (!add_item(items, field, is_list ? json_object_array_get_idx(given, i) : given, why))
            return false;
    }
    return true;
}

static bool add_all(struct json_object *values, const struct route *route,
                    struct json_object *given, bool is_body, struct text *why)
{
    if (!json_object_is_type(given, json_type_object))
        return true;
    json_object_object_foreach(given, name, value)
    {
        const struct field *field =
            is_body == route_has_body(route) ? route_find_field(route, name) : NULL;
        if (!is_body && route_can_wait(route) && strcmp(name, wait_field.name) == 0)
            field = &wait_field;
        if (field == NULL) {
            text_add(why, "unknown %s '%.80s'", is_body ? "member" : "query parameter", name);
            return false;
        }
        if (route->declares && field->if_empty != NULL &&
            json_object_is_type(value, json_type_array) && json_length(value) == 0)
            json_append_text(value, field->if_empty);
        if (!add_field(values, field, value, why))
            return false;
    }
    return true;
}

static bool add_body(struct json_object *values, const struct route *route, const char *body,
                     size_t length, struct text *why)
{
    [[gnu::nonstring]] static const char byte_order_mark[3] =
        "\xef\xbb\xbf"; // PowerShell writes one
    TEXT(problem, 200);
    if (length >= 3 && memcmp(body, byte_order_mark, 3) == 0) {
        body += 3;
        length -= 3;
    }
    if (length == 0)
        return true;
    CLEANUP_JSON struct json_object *given = members_parse(body, length, WEB_BODY_DEPTH, &problem);
    if (json_object_is_type(given, json_type_object))
        return add_all(values, route, given, true, why);
    text_add(why, "the body is not a valid JSON object%s%s", given == NULL ? ": " : "",
             problem.bytes);
    return false;
}

static bool has_required(struct json_object *values, const struct route *route, struct text *why)
{
    for (size_t i = 0;; i++) {
        const struct field *field = route_field_at(route, i);
        if (field == NULL)
            return true;
        if (field->is_required && fields_value(values, field->name) == NULL)
            return refuse(field, "is required", why);
    }
}

struct json_object *fields_read(const struct route *route, struct json_object *query,
                                const char *body, size_t body_length, struct text *why)
{
    struct json_object *values = json_object_new_object();
    if (add_all(values, route, query, false, why) &&
        add_body(values, route, body, body_length, why) && has_required(values, route, why))
        return values;
    json_object_put(values);
    return NULL;
}

const char *fields_value(struct json_object *values, const char *name)
{
    struct json_object *items = json_object_object_get(values, name);
    return items != NULL ? json_object_get_string(json_object_array_get_idx(items, 0)) : NULL;
}
