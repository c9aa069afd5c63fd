// SPDX-License-Identifier: Apache-2.0
// The arguments of a request, checked against its route. Touches no file.
#pragma once

#include <stddef.h>

#include "hypervisor/web/api/route.h"

struct json_object;
struct text;

// `query` is an object of strings. Returns an object, the caller's, that has an array of strings
// for each field that was given; a flag that is set has an empty one. "wait" is such a field if the
// route can wait. NULL with a sentence in `why`.
struct json_object *fields_read(const struct route *route, struct json_object *query,
                                const char *body, size_t body_length, struct text *why);

// The first value of a field, or NULL.
const char *fields_value(struct json_object *values, const char *name);
