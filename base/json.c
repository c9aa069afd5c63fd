// SPDX-License-Identifier: Apache-2.0
#include "base/json.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"

enum { SAFE_DIGITS = 18 }; // so many always fit into 64 bits

// --- building ------------------------------------------------------------------------------------

static struct json_object *new_text(const char *text)
{
    return text != NULL ? json_object_new_string(text) : NULL;
}

static struct json_object *add(struct json_object *object, const char *name,
                               struct json_object *value)
{
    json_object_object_add(object, name, value);
    return value;
}

void json_add_text(struct json_object *object, const char *name, const char *text)
{
    add(object, name, new_text(text));
}

void json_add_number(struct json_object *object, const char *name, uint64_t number)
{
    add(object, name, json_object_new_uint64(number));
}

void json_add_signed(struct json_object *object, const char *name, int64_t number)
{
    add(object, name, json_object_new_int64(number));
}

void json_add_flag(struct json_object *object, const char *name, bool flag)
{
    add(object, name, json_object_new_boolean(flag));
}

struct json_object *json_add_object(struct json_object *object, const char *name)
{
    return add(object, name, json_object_new_object());
}

struct json_object *json_add_array(struct json_object *object, const char *name)
{
    return add(object, name, json_object_new_array());
}

void json_append_text(struct json_object *array, const char *text)
{
    json_object_array_add(array, new_text(text));
}

struct json_object *json_append_object(struct json_object *array)
{
    struct json_object *object = json_object_new_object();
    json_object_array_add(array, object);
    return object;
}

// --- reading -------------------------------------------------------------------------------------

const char *json_text(struct json_object *object, const char *name)
{
    return json_text_or(object, name, "");
}

const char *json_text_or(struct json_object *object, const char *name, const char *fallback)
{
    const char *text = json_object_get_string(json_object_object_get(object, name));
    return text != NULL ? text : fallback;
}

unsigned long long json_number(struct json_object *object, const char *name)
{
    return json_object_get_uint64(json_object_object_get(object, name));
}

int64_t json_signed(struct json_object *object, const char *name)
{
    return json_object_get_int64(json_object_object_get(object, name));
}

bool json_flag(struct json_object *object, const char *name)
{
    return json_object_get_boolean(json_object_object_get(object, name));
}

const char *json_string(struct json_object *object, const char *name)
{
    struct json_object *member = json_object_object_get(object, name);
    if (!json_object_is_type(member, json_type_string))
        return NULL;
    const char *text = json_object_get_string(member);
    return strlen(text) == (size_t)json_object_get_string_len(member) ? text : NULL;
}

size_t json_length(struct json_object *array)
{
    return json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
}

struct json_object *json_at(struct json_object *array, size_t index)
{
    return index < json_length(array) ? json_object_array_get_idx(array, index) : NULL;
}

unsigned json_count(struct json_object *object, const char *name)
{
    return (unsigned)json_length(json_object_object_get(object, name));
}

struct json_object *json_element(struct json_object *object, const char *name, size_t index)
{
    return json_at(json_object_object_get(object, name), index);
}

// --- parsing -------------------------------------------------------------------------------------

static bool is_digit(char letter)
{
    return letter >= '0' && letter <= '9';
}

// In strict mode json-c 0.18 rejects what 0.16 accepts: a control character in a string, an integer
// beyond 64 bits and, where char is signed, every byte outside ASCII. The copy has none of these,
// and the same syntax at the same offsets. `*has_same_value` is false if a value may differ.
static char *mask(const char *bytes, size_t length, bool *has_same_value)
{
    char *copy = memory_new(length + 1);
    char quote = '\0'; // of the string that is open; json-c allows ' around a member's name
    bool is_escaped = false;
    size_t digits = 0;
    *has_same_value = true;
    for (size_t i = 0; i < length; i++) {
        char letter = copy[i] = bytes[i];
        if (quote != '\0') {
            if (letter != '\0' && ((unsigned char)letter < ' ' || (unsigned char)letter >= 0x80)) {
                copy[i] = '?';
                *has_same_value = false;
            }
            if (letter == quote && !is_escaped)
                quote = '\0';
            is_escaped = letter == '\\' && !is_escaped;
            continue;
        }
        if (digits > SAFE_DIGITS && !is_digit(letter) && letter != '.' && letter != 'e' &&
            letter != 'E') {
            memset(copy + i - (digits - SAFE_DIGITS), ' ', digits - SAFE_DIGITS);
            *has_same_value = false;
        }
        digits = is_digit(letter) ? digits + 1 : 0;
        if (letter == '"' || letter == '\'')
            quote = letter;
    }
    return copy;
}

static struct json_parsed tokenize(const char *bytes, size_t length, int depth, int flags)
{
    struct json_parsed parsed = {.line = 1};
    struct json_tokener *parser = json_tokener_new_ex(depth);
    CHECK(parser != NULL && length <= INT32_MAX);
    json_tokener_set_flags(parser, flags);
    parsed.value = json_tokener_parse_ex(parser, bytes, (int)length);
    parsed.error = json_tokener_get_error(parser);
    parsed.end = json_tokener_get_parse_end(parser);
    json_tokener_free(parser);
    return parsed;
}

struct json_parsed json_parse(const char *bytes, size_t length, int depth, int flags)
{
    bool has_same_value;
    CLEANUP_FREE char *copy = mask(bytes, length, &has_same_value);
    struct json_parsed parsed = tokenize(copy, length, depth, JSON_TOKENER_STRICT | flags);
    if (parsed.error == json_tokener_success && !has_same_value) {
        // The syntax is right, and without strict mode all versions read the same value.
        memcpy(copy, bytes, parsed.end);
        copy[parsed.end] = '\0';
        const struct json_parsed real = tokenize(copy, parsed.end + 1, depth, flags);
        json_object_put(parsed.value);
        parsed.value = real.value;
        parsed.error = real.error;
    }
    for (size_t i = 0; i < parsed.end && i < length; i++)
        parsed.line += bytes[i] == '\n';
    return parsed;
}

// --- records -------------------------------------------------------------------------------------

// Takes the value.
static struct json_object *only_object(struct json_object *value)
{
    if (json_object_is_type(value, json_type_object))
        return value;
    json_object_put(value);
    errno = EBADMSG;
    return NULL;
}

struct json_object *json_record_decode(const char *bytes, size_t length)
{
    return only_object(json_parse(bytes, length, JSON_TOKENER_DEFAULT_DEPTH, 0).value);
}

const char *json_record_encode(struct json_object *record, int style, size_t *length)
{
    size_t count = 0;
    const char *text = json_object_to_json_string_length(record, style, &count);
    CHECK(text != NULL);
    CLEANUP_JSON struct json_object *parsed =
        json_parse(text, count, JSON_TOKENER_DEFAULT_DEPTH, 0).value;
    if (length != NULL)
        *length = count;
    if (parsed != NULL)
        return text;
    errno = EBADMSG;
    return NULL;
}

int json_record_read(int file, size_t bytes_max, struct json_object **record)
{
    struct stat status;
    *record = NULL;
    if (file < 0)
        return file;
    if (fstat(file, &status) != 0)
        return -errno;
    if ((uint64_t)status.st_size > bytes_max)
        return -EBADMSG;
    CLEANUP_FREE char *bytes = memory_new((size_t)status.st_size + 1);
    ssize_t count = TEMP_FAILURE_RETRY(read(file, bytes, (size_t)status.st_size));
    if (count != status.st_size)
        return count < 0 ? -errno : -EIO;
    // Given a 0 at the end, json-c would take a file that ends in a comment for complete.
    bytes[count++] = '\n';
    struct json_parsed parsed = tokenize(bytes, (size_t)count, JSON_TOKENER_DEFAULT_DEPTH, 0);
    if (parsed.end == (size_t)count)
        *record = only_object(parsed.value);
    else
        json_object_put(parsed.value);
    return *record != NULL ? 0 : -EBADMSG;
}
