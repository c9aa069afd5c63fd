// SPDX-License-Identifier: Apache-2.0
// Reads the list of fence methods in a daemon's reply.
#pragma once

#include <stdbool.h>

struct json_object;

// Of the result of `nodes`: "reservation", "command" or "lease" is among its fence methods.
bool reply_has_fence_method(struct json_object *nodes, const char *method);
