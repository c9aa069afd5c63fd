// SPDX-License-Identifier: Apache-2.0
// Members of the JSON objects that the daemon answers with or stores.
#pragma once

#include <stdint.h>

struct json_object;

// Adders with little words: texts are copied.
void status_add_text(struct json_object *object, const char *name, const char *text);
void status_add_number(struct json_object *object, const char *name, uint64_t number);
void status_add_flag(struct json_object *object, const char *name, int flag);
