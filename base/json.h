// SPDX-License-Identifier: Apache-2.0
// Reading and building JSON, on top of json-c. Its users link -ljson-c.
#pragma once

#include <json-c/json.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

static inline void json_release(struct json_object **value)
{
    json_object_put(*value);
}

// `CLEANUP_JSON struct json_object *answer = ask()`.
#define CLEANUP_JSON __attribute__((cleanup(json_release)))

// --- building ------------------------------------------------------------------------------------

// Each sets a member of `object`. A `text` is copied; NULL becomes null.
void json_add_text(struct json_object *object, const char *name, const char *text);
void json_add_number(struct json_object *object, const char *name, uint64_t number);
void json_add_signed(struct json_object *object, const char *name, int64_t number);
void json_add_flag(struct json_object *object, const char *name, bool flag);
// Each returns the new, empty member, which belongs to `object`.
struct json_object *json_add_object(struct json_object *object, const char *name);
struct json_object *json_add_array(struct json_object *object, const char *name);

// The same at the end of an array.
void json_append_text(struct json_object *array, const char *text);
struct json_object *json_append_object(struct json_object *array);

// --- reading -------------------------------------------------------------------------------------

// Another release may lack any member, so all of these accept NULL and values of another type.
// Results belong to the object. A member that is missing or null reads as "", 0 or false, and one
// of another type is converted as json-c does.
const char *json_text(struct json_object *object, const char *name);
const char *json_text_or(struct json_object *object, const char *name, const char *fallback);
unsigned long long json_number(struct json_object *object, const char *name);
int64_t json_signed(struct json_object *object, const char *name);
bool json_flag(struct json_object *object, const char *name);
// For input that is not trusted: NULL unless the member is a string without a zero byte.
const char *json_string(struct json_object *object, const char *name);

// 0 and NULL for what is no array, and NULL beyond its end.
size_t json_length(struct json_object *array);
struct json_object *json_at(struct json_object *array, size_t index);
// The same for the array that is the member `name`.
unsigned json_count(struct json_object *object, const char *name);
struct json_object *json_element(struct json_object *object, const char *name, size_t index);

// --- parsing -------------------------------------------------------------------------------------

struct json_parsed {
    struct json_object *value;     // the caller's; NULL after an error, and for null
    enum json_tokener_error error; // json_tokener_continue: the bytes end too early
    size_t end;                    // the offset at which the parser has stopped
    unsigned line;                 // of that offset, from 1
};

// The first value in the bytes, in strict syntax and nested less than `depth` deep. `flags` are
// further JSON_TOKENER_ flags. With every version of json-c, a string may hold any byte but zero,
// as a file's name does, and an integer beyond 64 bits reads as the nearest one that fits.
struct json_parsed json_parse(const char *bytes, size_t length, int depth, int flags);

// --- records: the objects that are stored --------------------------------------------------------

// The text to store, in a `style` of JSON_C_TO_STRING_ flags. It belongs to the record, and
// `length` may be NULL. Every writer uses this: it gives NULL, with errno EBADMSG, unless the text
// parses as json_record_decode parses it.
const char *json_record_encode(struct json_object *record, int style, size_t *length);
// The caller's. NULL with errno EBADMSG unless the bytes are one object in strict syntax.
struct json_object *json_record_decode(const char *bytes, size_t length);
// Reads a file that was just opened; `file` may be the -errno of that, which is then returned. A
// person may have edited it, so comments and surplus commas are allowed. Returns 0 and sets
// `*record`, which is the caller's, or -errno: -EBADMSG if it is too large or is not one object.
int json_record_read(int file, size_t bytes_max, struct json_object **record);
