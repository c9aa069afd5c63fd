// SPDX-License-Identifier: Apache-2.0
// Running another program for the JSON that it prints.
#pragma once

struct json_object;

// Runs the program that is named first, found in PATH; the last argument is NULL. Returns what it
// printed, which the caller releases, or NULL if it failed and has said why on standard error.
struct json_object *program_ask(const char *const *arguments);
