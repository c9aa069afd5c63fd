// SPDX-License-Identifier: Apache-2.0
// Reading JSON that is not trusted. A missing object or a member of another type reads as absent.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct json_object;
struct text;

// One JSON value in strict syntax, with nothing but white space after it; the caller's. NULL, with
// a phrase in `why` unless that is NULL.
struct json_object *members_parse(const char *bytes, size_t length, int depth, struct text *why);

// 0 if absent.
int64_t member_number(struct json_object *object, const char *name);
// One line of valid UTF-8, which the caller frees.
char *members_to_text(struct json_object *value);
// The body of an error response; the caller's. Without a `code`, it gets that of the HTTP `status`.
struct json_object *members_error(int status, int code, const char *sentence);
