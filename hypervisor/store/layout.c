// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/layout.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"

static void *at(const void *object, size_t offset)
{
    return (char *)object + offset;
}

static struct json_object **stored_of(const struct layout *layout, const void *object)
{
    return (struct json_object **)at(object, layout->stored_offset);
}

static void *item_at(const struct layout_list *list, const struct layout *item, size_t index)
{
    return at(list->items, index * item->size);
}

// --- memory --------------------------------------------------------------------------------------

void layout_string_set(char **string, const char *text)
{
    char *copy = text != NULL ? strdup(text) : NULL;
    CHECK(copy != NULL || text == NULL);
    free(*string);
    *string = copy;
}

void *layout_list_add(struct layout_list *list, const struct layout *item)
{
    list->items = memory_resize(list->items, list->count + 1, item->size);
    return memset(item_at(list, item, list->count++), 0, item->size);
}

void layout_list_remove(struct layout_list *list, const struct layout *item, size_t index)
{
    CHECK(index < list->count);
    layout_release(item, item_at(list, item, index));
    list->count--;
    memmove(item_at(list, item, index), item_at(list, item, index + 1),
            (list->count - index) * item->size);
}

static void release_member(const struct layout_member *member, void *field)
{
    if (member->type == LAYOUT_STRING) {
        free(*(char **)field);
    } else if (member->type == LAYOUT_TEXTS) {
        paths_deinit(field);
    } else if (member->type == LAYOUT_JSON) {
        json_object_put(*(struct json_object **)field);
    } else if (member->type == LAYOUT_LIST || member->type == LAYOUT_MAP) {
        struct layout_list *list = field;
        for (size_t i = 0; i < list->count; i++)
            layout_release(member->item, item_at(list, member->item, i));
        free(list->items);
    }
}

void layout_release(const struct layout *layout, void *object)
{
    for (const struct layout_member *member = layout->members; member->name != NULL; member++)
        release_member(member, at(object, member->offset));
    json_object_put(*stored_of(layout, object));
    memset(object, 0, layout->size);
}

// --- reading -------------------------------------------------------------------------------------

static bool read_object(const struct layout *layout, const char *key, struct json_object *value,
                        void *object, struct text *why);

static bool is_text(struct json_object *value)
{
    return json_object_is_type(value, json_type_string) &&
           strlen(json_object_get_string(value)) == (size_t)json_object_get_string_len(value);
}

static bool is_number(struct json_object *value)
{
    return json_object_is_type(value, json_type_int) && json_object_get_int64(value) >= 0;
}

static bool are_texts(struct json_object *value)
{
    for (size_t i = 0; i < json_length(value); i++) {
        if (!is_text(json_at(value, i)))
            return false;
    }
    return json_object_is_type(value, json_type_array);
}

// NULL if the value, which is not null, suits the member.
static const char *find_fault(const struct layout_member *member, struct json_object *value)
{
    switch (member->type) {
    case LAYOUT_TEXT:
        if (is_text(value) && strlen(json_object_get_string(value)) >= member->size)
            return "is too long";
        return is_text(value) ? NULL : "is not a text";
    case LAYOUT_STRING:
        return is_text(value) ? NULL : "is not a text";
    case LAYOUT_NUMBER:
    case LAYOUT_OPTIONAL:
        return is_number(value) ? NULL : "is not a whole number of 0 or more";
    case LAYOUT_FLAG:
        return json_object_is_type(value, json_type_boolean) ? NULL : "is neither true nor false";
    case LAYOUT_TEXTS:
        return are_texts(value) ? NULL : "is not an array of texts";
    case LAYOUT_LIST:
        return json_object_is_type(value, json_type_array) ? NULL : "is not an array";
    case LAYOUT_MAP:
        return json_object_is_type(value, json_type_object) ? NULL : "is not an object";
    case LAYOUT_JSON:
        break;
    }
    return NULL;
}

static bool read_items(const struct layout *item, struct json_object *value,
                       struct layout_list *list, struct text *why)
{
    if (json_object_is_type(value, json_type_object)) {
        json_object_object_foreach(value, key, entry)
        {
            if (!read_object(item, key, entry, layout_list_add(list, item), why))
                return false;
        }
    }
    for (size_t i = 0; i < json_length(value); i++) {
        if (!read_object(item, NULL, json_at(value, i), layout_list_add(list, item), why))
            return false;
    }
    return true;
}

static bool read_member(const struct layout_member *member, struct json_object *value, void *field,
                        struct text *why)
{
    const char *fault = value != NULL         ? find_fault(member, value)
                        : member->is_required ? "is missing"
                                              : NULL;
    if (fault != NULL) {
        text_add(why, "\"%s\" %s", member->name, fault);
        return false;
    }
    switch (member->type) {
    case LAYOUT_TEXT:
        text_copy(field, member->size, value != NULL ? json_object_get_string(value) : "");
        break;
    case LAYOUT_STRING:
        layout_string_set((char **)field, json_object_get_string(value));
        break;
    case LAYOUT_NUMBER:
        *(uint64_t *)field = value != NULL ? json_object_get_uint64(value) : member->fallback;
        break;
    case LAYOUT_OPTIONAL:
        *(struct layout_optional *)field =
            (struct layout_optional){value != NULL, json_object_get_uint64(value)};
        break;
    case LAYOUT_FLAG:
        *(bool *)field = value != NULL ? json_object_get_boolean(value) : member->fallback != 0;
        break;
    case LAYOUT_TEXTS:
        for (size_t i = 0; i < json_length(value); i++)
            paths_add(field, json_object_get_string(json_at(value, i)));
        break;
    case LAYOUT_LIST:
    case LAYOUT_MAP:
        return read_items(member->item, value, field, why);
    case LAYOUT_JSON:
        *(struct json_object **)field = json_object_get(value);
        break;
    }
    return true;
}

// `key` is NULL unless it is an item of a map.
static bool read_object(const struct layout *layout, const char *key, struct json_object *value,
                        void *object, struct text *why)
{
    CLEANUP_JSON struct json_object *key_value = key != NULL ? json_object_new_string(key) : NULL;
    if (!json_object_is_type(value, json_type_object)) {
        text_add(why, "an entry is not an object");
        return false;
    }
    *stored_of(layout, object) = json_object_get(value);
    for (const struct layout_member *member = layout->members; member->name != NULL; member++) {
        bool is_key = key != NULL && member == layout->members;
        if (!read_member(member, is_key ? key_value : json_object_object_get(value, member->name),
                         at(object, member->offset), why))
            return false;
    }
    return true;
}

bool layout_read(const struct layout *layout, struct json_object *value, void *object,
                 struct text *why)
{
    CLEANUP_JSON struct json_object *held = json_object_get(value); // it may be `stored`
    layout_release(layout, object);
    if (read_object(layout, NULL, held, object, why))
        return true;
    layout_release(layout, object);
    return false;
}

// --- writing -------------------------------------------------------------------------------------

static struct json_object *write_object(const struct layout *layout, bool has_key,
                                        const void *object);

static struct json_object *write_items(const struct layout_member *member,
                                       const struct layout_list *list)
{
    bool is_map = member->type == LAYOUT_MAP;
    struct json_object *all = is_map ? json_object_new_object() : json_object_new_array();
    for (size_t i = 0; i < list->count; i++) {
        const void *item = item_at(list, member->item, i);
        struct json_object *value = write_object(member->item, is_map, item);
        if (is_map)
            json_object_object_add(all, at(item, member->item->members[0].offset), value);
        else
            json_object_array_add(all, value);
    }
    return all;
}

static struct json_object *write_texts(const struct paths *texts)
{
    struct json_object *all = json_object_new_array();
    for (size_t i = 0; i < texts->count; i++)
        json_append_text(all, texts->each[i]);
    return all;
}

static struct json_object *write_member(const struct layout_member *member, const void *field)
{
    const struct layout_optional *optional = field;
    switch (member->type) {
    case LAYOUT_TEXT:
        return *(const char *)field != '\0' ? json_object_new_string(field) : NULL;
    case LAYOUT_STRING:
        return *(char *const *)field != NULL ? json_object_new_string(*(char *const *)field) : NULL;
    case LAYOUT_NUMBER:
        return json_object_new_uint64(*(const uint64_t *)field);
    case LAYOUT_OPTIONAL:
        return optional->is_set ? json_object_new_uint64(optional->value) : NULL;
    case LAYOUT_FLAG:
        return json_object_new_boolean(*(const bool *)field);
    case LAYOUT_TEXTS:
        return write_texts(field);
    case LAYOUT_LIST:
    case LAYOUT_MAP:
        return write_items(member, field);
    case LAYOUT_JSON:
        break;
    }
    return json_object_get(*(struct json_object *const *)field);
}

// Whether `value` would be read from the `stored` one too.
static bool is_unchanged(const struct layout_member *member, struct json_object *stored,
                         struct json_object *value)
{
    if (stored != NULL)
        return member->type == LAYOUT_TEXT && value == NULL &&
               json_object_get_string_len(stored) == 0;
    if (member->type == LAYOUT_NUMBER || member->type == LAYOUT_FLAG)
        return json_object_get_uint64(value) == member->fallback;
    if (member->type == LAYOUT_MAP)
        return json_object_object_length(value) == 0;
    return value == NULL || ((member->type == LAYOUT_LIST || member->type == LAYOUT_TEXTS) &&
                             json_length(value) == 0);
}

static struct json_object *write_object(const struct layout *layout, bool has_key,
                                        const void *object)
{
    struct json_object *stored = *stored_of(layout, object), *all = json_object_new_object();
    if (stored != NULL) {
        json_object_object_foreach(stored, name, value)
            json_object_object_add(all, name, json_object_get(value));
    }
    for (const struct layout_member *member = layout->members + has_key; member->name != NULL;
         member++) {
        CLEANUP_JSON struct json_object *value = write_member(member, at(object, member->offset));
        if (stored == NULL || member->is_required ||
            !is_unchanged(member, json_object_object_get(stored, member->name), value))
            json_object_object_add(all, member->name, json_object_get(value));
    }
    return all;
}

struct json_object *layout_write(const struct layout *layout, const void *object)
{
    return write_object(layout, false, object);
}
