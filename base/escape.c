// SPDX-License-Identifier: Apache-2.0
#include "base/escape.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"

enum { BYTES_PER_BYTE_MAX = 6 }; // \u007f

// The length of the UTF-8 sequence at `at`, and its code point; 0: there is none (RFC 3629).
static size_t decode(const char *at, uint32_t *code)
{
    static const uint32_t smallest[] = {0, 0, 0x80, 0x800, 0x10000};
    uint8_t first = (uint8_t)at[0];
    *code = first;
    if (first < 0x80)
        return 1;
    if (first < 0xc0 || first >= 0xf8)
        return 0;
    size_t length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    *code &= 0x7fu >> length;
    for (size_t i = 1; i < length; i++) {
        if (((uint8_t)at[i] & 0xc0) != 0x80)
            return 0;
        *code = *code << 6 | ((uint8_t)at[i] & 0x3f);
    }
    bool is_surrogate = *code >= 0xd800 && *code <= 0xdfff;
    return *code < smallest[length] || *code > 0x10ffff || is_surrogate ? 0 : length;
}

// C0 and C1 controls, line and paragraph separators, bidirectional overrides and isolates.
static bool is_control(uint32_t code)
{
    return code < 0x20 || (code >= 0x7f && code <= 0x9f) || (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2066 && code <= 0x2069);
}

// Returns how many bytes it has taken, at least one.
static size_t add_character(struct text *text, const char *at)
{
    uint32_t code;
    size_t length = decode(at, &code);
    if (length > 0 && !is_control(code)) {
        text_add(text, "%.*s", (int)length, at);
        return length;
    }
    text_add(text, "\\x%02x", (uint8_t)*at);
    return 1;
}

static struct text text_for(size_t length)
{
    struct text text;
    size_t capacity = BYTES_PER_BYTE_MAX * length + 1;
    text_init(&text, memory_new(capacity), capacity);
    return text;
}

void escape_add(struct text *text, const char *string)
{
    while (*string != '\0' && !text->truncated)
        string += add_character(text, string);
}

// The text is formatted twice, once without the format's newlines. Where both differ, the newline
// is the format's; any other comes from an argument.
void escape_vfprintf(FILE *out, const char *format, va_list arguments)
{
    char *flat_format = strdup(format);
    CLEANUP_FREE char *plain = NULL;
    CLEANUP_FREE char *flat = NULL;
    va_list again;
    CHECK(flat_format != NULL);
    for (char *at = flat_format; (at = strchr(at, '\n')) != NULL;)
        *at = ' ';
    va_copy(again, arguments);
    int flat_length = vasprintf(&flat, flat_format, again);
    va_end(again);
    free(flat_format);
    int length = vasprintf(&plain, format, arguments);
    CHECK(length >= 0 && flat_length >= 0);
    struct text text = text_for((size_t)length);
    for (size_t i = 0; i < (size_t)length;) {
        if (plain[i] == '\n' && i < (size_t)flat_length && flat[i] == ' ')
            text_add(&text, "%c", plain[i++]);
        else
            i += add_character(&text, plain + i);
    }
    fputs(text.bytes, out);
    free(text.bytes);
}

void escape_fprintf(FILE *out, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    escape_vfprintf(out, format, arguments);
    va_end(arguments);
}

void escape_printf(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    escape_vfprintf(stdout, format, arguments);
    va_end(arguments);
}

// The serialiser has escaped the C0 controls in strings, so those that are left are its layout.
char *escape_json(const char *json)
{
    struct text text = text_for(strlen(json));
    while (*json != '\0') {
        uint32_t code;
        size_t length = decode(json, &code);
        if (length == 0)
            text_add(&text, "\\\\x%02x", (uint8_t)*json);
        else if (code >= 0x20 && is_control(code))
            text_add(&text, "\\u%04x", code);
        else
            text_add(&text, "%.*s", (int)length, json);
        json += length > 0 ? length : 1;
    }
    return text.bytes;
}

void escape_puts_json(const char *json)
{
    CLEANUP_FREE char *escaped =
        getenv(ESCAPE_RAW_JSON_VARIABLE) == NULL ? escape_json(json) : NULL;
    puts(escaped != NULL ? escaped : json);
}
