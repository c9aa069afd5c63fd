// SPDX-License-Identifier: Apache-2.0
// The JSON objects that QEMU takes, as expressions. Each value stays a value, whatever it contains:
//
//   MEMBERS(STRING("driver", "virtio-rng-pci"), NUMBER("period", 1000))
#pragma once

#include "base/json.h"

struct member {
    const char *name;
    struct json_object *value; // NULL: the member is left out
};

#define STRING(name, text)                                                                         \
    {                                                                                              \
        name, member_string(text)                                                                  \
    }
#define NUMBER(name, number)                                                                       \
    {                                                                                              \
        name, json_object_new_int64((int64_t)(number))                                             \
    }
#define FLAG(name, flag)                                                                           \
    {                                                                                              \
        name, json_object_new_boolean(flag)                                                        \
    }
#define OBJECT(name, object)                                                                       \
    {                                                                                              \
        name, object                                                                               \
    }
// The caller's.
#define MEMBERS(...) members_join((const struct member[]){__VA_ARGS__, {NULL, NULL}})

static inline struct json_object *member_string(const char *text)
{
    return text != NULL ? json_object_new_string(text) : NULL;
}

static inline struct json_object *members_join(const struct member *members)
{
    struct json_object *object = json_object_new_object();
    for (; members->name != NULL; members++) {
        if (members->value != NULL)
            json_object_object_add(object, members->name, members->value);
    }
    return object;
}
