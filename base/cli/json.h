// SPDX-License-Identifier: Apache-2.0
// The output of --json. It is valid UTF-8 and harmless to a terminal, as escape.h describes.
// Its users link -ljson-c.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;

// Prints it on standard output, indented. Does not release it.
void cli_json_print(struct json_object *value);
// Prints it as one line and flushes the output: for a stream of events. Does not release it.
void cli_json_print_line(struct json_object *value);

// Each sets a member of `object`. A `text` that is NULL becomes null.
void cli_json_add_text(struct json_object *object, const char *name, const char *text);
void cli_json_add_number(struct json_object *object, const char *name, uint64_t number);
void cli_json_add_flag(struct json_object *object, const char *name, bool flag);
