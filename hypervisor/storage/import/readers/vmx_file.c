// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/readers/vmx_file.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"

#define BLANKS " \t\f\v\x1a"

enum { ENTRIES_MAX = 20000, KEY_BYTES = 128 };

// The name is ASCII in every character set that needs one. As for any key, the last line counts.
static void find_encoding(const char *bytes, size_t length, struct text *name)
{
    static const char key[] = ".encoding";
    const char *end = bytes + length, *at = end;
    bool begins_line = true;
    for (const char *next = bytes; (size_t)(end - next) > strlen(key); next++) {
        if (begins_line && strncasecmp(next, key, strlen(key)) == 0)
            at = next + strlen(key);
        begins_line =
            *next == '\n' || *next == '\r' || (begins_line && isspace((unsigned char)*next));
    }
    while (at < end && *at != '\0' && strchr(" \t=\"'", *at) != NULL)
        at++;
    for (; at < end && (isalnum((unsigned char)*at) || *at == '-' || *at == '_'); at++)
        text_add(name, "%c", *at);
}

// Consumes the ASCII characters at *from. Their escapes are bytes of the file's character set.
static void add_unescaped(struct text *result, char **from, const char *encoding)
{
    char *start = *from, *to = start, *at = start;
    TEXT(ignored, 1); // what cannot be decoded is kept as it is
    for (; *at != '\0' && isascii(*at); at++) {
        char byte = *at;
        if (*at == '|' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
            byte = (char)strtoul((const char[]){at[1], at[2], '\0'}, NULL, 16);
            at += 2;
        }
        if (byte != '\0' && byte != '\r')
            *to++ = byte;
    }
    *from = at;
    CLEANUP_FREE char *decoded = charset_decode(start, (size_t)(to - start), encoding, &ignored);
    if (decoded != NULL)
        text_add(result, "%s", decoded);
    else
        text_add(result, "%.*s", (int)(to - start), start);
}

// `value` is UTF-8 already, and must not be decoded twice. The caller frees the result.
static char *unescape(char *value, const char *encoding)
{
    size_t capacity = 2 * strlen(value) + 1;
    struct text result;
    text_init(&result, memory_new(capacity), capacity);
    while (*value != '\0') {
        if (isascii(*value))
            add_unescaped(&result, &value, encoding);
        else
            text_add(&result, "%c", *value++);
    }
    return result.bytes;
}

static void trim_end(char *string)
{
    for (size_t end = strlen(string); end > 0 && strchr(BLANKS, string[end - 1]) != NULL;)
        string[--end] = '\0';
}

// Cuts the value out of what follows the equals sign. NULL if its quotes do not match.
static char *cut_value(char *rest)
{
    static const char *const curly_quotes[] = {"\u201c", "\u201d", "\u201e", "\u2018", "\u2019"};
    rest += strspn(rest, BLANKS);
    if (*rest != '"' && *rest != '\'') {
        for (size_t i = 0; i < sizeof(curly_quotes) / sizeof(curly_quotes[0]); i++) {
            if (strncmp(rest, curly_quotes[i], strlen(curly_quotes[i])) == 0)
                return NULL;
        }
        rest[strcspn(rest, "#")] = '\0';
        trim_end(rest);
        return rest;
    }
    // A value that was typed by hand may hold quotes.
    for (char *end = strchr(rest + 1, *rest); end != NULL; end = strchr(end + 1, *rest)) {
        char next = end[1 + strspn(end + 1, BLANKS)];
        if (next == '\0' || next == '#') {
            *end = '\0';
            return rest + 1;
        }
    }
    return NULL;
}

static bool parse_line(struct vmx_file *file, char *line, unsigned number, const char *encoding,
                       struct text *why)
{
    line += strspn(line, BLANKS);
    if (*line == '\0' || *line == '#')
        return true;
    char *equals = strchr(line, '=');
    char *value = equals != NULL && equals != line ? cut_value(equals + 1) : NULL;
    if (value == NULL) {
        text_fail(why, CODE_SOURCE, "line %u is not of the form key = \"value\": %.60s", number,
                  line);
        return false;
    }
    if (file->count == ENTRIES_MAX) {
        text_fail(why, CODE_SOURCE, "it has more than %d settings", ENTRIES_MAX);
        return false;
    }
    *equals = '\0';
    trim_end(line);
    for (const char *at = line; *at != '\0'; at++) {
        if ((unsigned char)*at > 0x7e) { // a no-break space would hide the setting
            text_fail(why, CODE_SOURCE,
                      "line %u has a character in its key that is not ASCII: %.60s", number, line);
            return false;
        }
    }
    file->entries[file->count++] =
        (struct vmx_entry){.key = line,
                           .spelling = memcpy(memory_new(strlen(line) + 1), line, strlen(line) + 1),
                           .value = unescape(value, encoding),
                           .line = number};
    for (char *at = line; *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);
    return true;
}

static int compare_keys(const void *one, const void *other)
{
    return strcmp(((const struct vmx_entry *)one)->key, ((const struct vmx_entry *)other)->key);
}

static int compare_entries(const void *one, const void *other)
{
    const struct vmx_entry *a = one, *b = other;
    int order = compare_keys(a, b);
    return order != 0 ? order : (a->line > b->line) - (a->line < b->line);
}

static void release(const struct vmx_entry *entry)
{
    free(entry->spelling);
    free(entry->value);
}

static void keep_last_values(struct vmx_file *file)
{
    size_t kept = 0;
    qsort(file->entries, file->count, sizeof(*file->entries), compare_entries);
    for (size_t i = 0; i < file->count; i++) {
        if (i + 1 < file->count && compare_keys(&file->entries[i], &file->entries[i + 1]) == 0)
            release(&file->entries[i]);
        else
            file->entries[kept++] = file->entries[i];
    }
    file->count = kept;
}

bool vmx_file_parse(struct vmx_file *file, const char *bytes, size_t length, struct text *why)
{
    TEXT(encoding, 40);
    find_encoding(bytes, length, &encoding);
    *file = (struct vmx_file){
        .text = charset_decode(bytes, length, encoding.bytes, why),
        .entries = memory_resize(NULL, ENTRIES_MAX, sizeof(*file->entries)),
    };
    char *line = file->text;
    for (unsigned number = 1; line != NULL && *line != '\0'; number++) {
        char *end = line + strcspn(line, "\r\n");
        char *next = end + (strncmp(end, "\r\n", 2) == 0 ? 2 : *end != '\0');
        *end = '\0';
        if (!parse_line(file, line, number, encoding.bytes, why))
            return false;
        line = next;
    }
    keep_last_values(file);
    return file->text != NULL;
}

void vmx_file_deinit(struct vmx_file *file)
{
    for (size_t i = 0; i < file->count; i++)
        release(&file->entries[i]);
    free(file->entries);
    free(file->text);
}

const char *vmx_file_get(const struct vmx_file *file, const char *prefix, const char *name)
{
    TEXT(key, KEY_BYTES);
    text_add(&key, "%s%s%s", prefix != NULL ? prefix : "", prefix != NULL ? "." : "", name);
    const struct vmx_entry wanted = {.key = key.bytes};
    struct vmx_entry *entry =
        bsearch(&wanted, file->entries, file->count, sizeof(wanted), compare_keys);
    if (entry == NULL)
        return "";
    entry->is_read = true;
    return entry->value;
}

void vmx_file_skip_device(const struct vmx_file *file, const char *device)
{
    size_t length = strlen(device);
    for (struct vmx_entry *entry = file->entries; entry < file->entries + file->count; entry++) {
        if (strncmp(entry->key, device, length) == 0 && entry->key[length] == '.')
            entry->is_read = true;
    }
}
