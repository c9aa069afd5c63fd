// SPDX-License-Identifier: Apache-2.0
// The one reader and writer between JSON objects and C structs. A table lists a struct's members:
//
//   struct pet { struct json_object *stored; char name[32]; uint64_t legs; };
//   static const struct layout pet_layout = LAYOUT(struct pet,
//       LAYOUT_MEMBER(struct pet, name, LAYOUT_TEXT, .is_required = true),
//       LAYOUT_MEMBER(struct pet, legs, LAYOUT_NUMBER, .fallback = 4));
//
// The struct keeps the object that it was read from in `stored`, and the writer changes only what
// differs. So a member of a later release survives, at any depth. A zeroed struct is a new one.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json_object;
struct text;

// A member that is missing or null reads as empty, or as its fallback.
enum layout_type {
    LAYOUT_TEXT,     // char[N]; a longer text is an error, and "" is written as null
    LAYOUT_STRING,   // char *, of any length, which the struct owns; may be NULL
    LAYOUT_NUMBER,   // uint64_t
    LAYOUT_OPTIONAL, // struct layout_optional
    LAYOUT_FLAG,     // bool
    LAYOUT_TEXTS,    // struct paths: an array of texts
    LAYOUT_LIST,     // struct layout_list: an array of objects
    LAYOUT_MAP,      // struct layout_list: an object of objects; see `item`
    LAYOUT_JSON,     // struct json_object *, which the struct owns, for another parser
};

struct layout_optional {
    bool is_set;
    uint64_t value;
};

struct layout_list {
    void *items; // structs of the member's `item`
    size_t count;
};

struct layout_member {
    const char *name;
    size_t offset, size;
    enum layout_type type;
    bool is_required;
    uint64_t fallback; // of a number or a flag
    // Of a list or a map. In a map, the item's first member is a LAYOUT_TEXT that holds the key.
    const struct layout *item;
};

struct layout {
    size_t size, stored_offset;
    const struct layout_member *members; // until one without a name
};

// The arguments after `field` are its type, and then any further members of struct layout_member.
#define LAYOUT_NAMED(json_name, owner, field, ...)                                                 \
    {                                                                                              \
        .name = json_name, .offset = offsetof(owner, field),                                       \
        .size = sizeof(__typeof__(((owner *)0)->field)), .type = __VA_ARGS__                       \
    }
#define LAYOUT_MEMBER(owner, field, ...) LAYOUT_NAMED(#field, owner, field, __VA_ARGS__)
#define LAYOUT(owner, ...)                                                                         \
    {                                                                                              \
        sizeof(owner), offsetof(owner, stored), (const struct layout_member[])                     \
        {                                                                                          \
            __VA_ARGS__,                                                                           \
            {                                                                                      \
                0                                                                                  \
            }                                                                                      \
        }                                                                                          \
    }

// Replaces `*object`, which is zeroed or has been read. False with a phrase in `why` that names the
// member; `*object` is zeroed then.
bool layout_read(const struct layout *layout, struct json_object *value, void *object,
                 struct text *why);
// A new object, which is the caller's.
struct json_object *layout_write(const struct layout *layout, const void *object);
// Frees what the struct owns, and zeroes it.
void layout_release(const struct layout *layout, void *object);

// Adds a zeroed item, and returns it. Both move the other items.
void *layout_list_add(struct layout_list *list, const struct layout *item);
void layout_list_remove(struct layout_list *list, const struct layout *item, size_t index);
// Replaces a LAYOUT_STRING with a copy of `text`, which may be NULL.
void layout_string_set(char **string, const char *text);
