// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/cloud_init/ssh_keys.h"

#include <ctype.h>
#include <limits.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/endian.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/cloud_init/user_text.h"

#define BLANKS      " \t"
#define BLOCK_BEGIN "---- BEGIN SSH2 PUBLIC KEY ----"
#define BLOCK_END   "---- END SSH2 PUBLIC KEY ----"
#define COMMENT     "Comment:"

enum { LINE_BYTES = 16384, TYPE_BYTES = 64, BASE64_GROUP = 4 };

// --- the key itself ------------------------------------------------------------------------------

// A key is a series of fields, each after its 32-bit length (RFC 4253). Returns how many there are,
// or 0 if the last is cut off.
static unsigned count_fields(const unsigned char *key, size_t length)
{
    unsigned count = 0;
    for (size_t at = 0; at < length; count++) {
        be32_t field;
        if (length - at < sizeof(field))
            return 0;
        memcpy(&field, key + at, sizeof(field));
        at += sizeof(field);
        if (be32_get(field) > length - at)
            return 0;
        at += be32_get(field);
    }
    return count;
}

// Appends the type of the key with this base64 text. False if that is not a whole key.
static bool decode_type(const char *base64, size_t length, struct text *type)
{
    unsigned char key[LINE_BYTES];
    be32_t first;
    if (length < 2 * sizeof(first) || length >= LINE_BYTES || length % BASE64_GROUP != 0)
        return false;
    int decoded = EVP_DecodeBlock(key, (const unsigned char *)base64, (int)length);
    decoded -= (base64[length - 1] == '=') + (base64[length - 2] == '=');
    if (decoded < (int)sizeof(first))
        return false;
    memcpy(&first, key, sizeof(first));
    if (be32_get(first) >= TYPE_BYTES || be32_get(first) > (size_t)decoded - sizeof(first))
        return false;
    text_add(type, "%.*s", (int)be32_get(first), key + sizeof(first));
    // A certificate also has numbers, which have no length.
    return strstr(type->bytes, "-cert-") != NULL || count_fields(key, (size_t)decoded) >= 2;
}

// "TYPE BASE64", and perhaps a comment.
static bool is_key(const char *words)
{
    TEXT(type, TYPE_BYTES);
    size_t length = strcspn(words, BLANKS);
    const char *base64 = words + length + strspn(words + length, BLANKS);
    return decode_type(base64, strcspn(base64, BLANKS), &type) && type.length == length &&
           strncmp(type.bytes, words, length) == 0;
}

// The first word; blanks between quotes do not end it.
static const char *skip_options(const char *line)
{
    for (bool is_quoted = false; *line != '\0' && (is_quoted || !isblank((unsigned char)*line));
         line++) {
        if (line[0] == '\\' && line[1] == '"')
            line++;
        else if (line[0] == '"')
            is_quoted = !is_quoted;
    }
    return line + strspn(line, BLANKS);
}

// YAML allows neither control characters nor invalid UTF-8, which a comment may have.
static void add_key(struct json_object *keys, char *line)
{
    TEXT(clean, 4 * LINE_BYTES);
    for (char *tab = strchr(line, '\t'); tab != NULL; tab = strchr(tab, '\t'))
        *tab = ' ';
    escape_add(&clean, line);
    for (size_t i = 0; i < json_object_array_length(keys); i++) {
        if (strcmp(json_object_get_string(json_object_array_get_idx(keys, i)), clean.bytes) == 0)
            return;
    }
    json_append_text(keys, clean.bytes);
}

// --- files ---------------------------------------------------------------------------------------

struct lines {
    char *rest;
    unsigned number; // of the last one
};

// Without the blanks around it; NULL after the last.
static char *next_line(struct lines *lines)
{
    char *line = strsep(&lines->rest, "\r\n");
    if (line == NULL)
        return NULL;
    lines->number++;
    line += strspn(line, BLANKS);
    for (size_t length = strlen(line); length > 0 && isblank((unsigned char)line[length - 1]);)
        line[--length] = '\0';
    return line;
}

// A header continues on the next line after a backslash.
static void read_header(struct lines *lines, const char *line, struct text *header)
{
    for (; line != NULL; line = next_line(lines)) {
        size_t length = strlen(line);
        bool continues = length > 0 && line[length - 1] == '\\';
        text_add(header, "%.*s", (int)(length - continues), line);
        if (!continues)
            return;
    }
}

static void add_comment(struct text *comment, const char *value)
{
    value += strspn(value, BLANKS);
    size_t length = strlen(value),
           quotes = length >= 2 && *value == '"' && value[length - 1] == '"';
    text_add(comment, " %.*s", (int)(length - 2 * quotes), value + quotes);
}

static bool read_block(struct lines *lines, struct json_object *keys)
{
    TEXT(base64, LINE_BYTES);
    TEXT(comment, LINE_BYTES);
    TEXT(key, LINE_BYTES);
    const char *line;
    while ((line = next_line(lines)) != NULL && strcmp(line, BLOCK_END) != 0) {
        TEXT(header, LINE_BYTES);
        if (strchr(line, ':') == NULL)
            text_add(&base64, "%s", line);
        else
            read_header(lines, line, &header);
        if (strncasecmp(header.bytes, COMMENT, strlen(COMMENT)) == 0)
            add_comment(&comment, header.bytes + strlen(COMMENT));
    }
    if (line == NULL || !decode_type(base64.bytes, base64.length, &key))
        return false;
    text_add(&key, " %s%s", base64.bytes, comment.bytes);
    if (key.truncated || !is_key(key.bytes))
        return false;
    add_key(keys, key.bytes);
    return true;
}

static bool read_line(char *line, struct json_object *keys)
{
    if (strlen(line) >= LINE_BYTES || (!is_key(line) && !is_key(skip_options(line))))
        return false;
    add_key(keys, line);
    return true;
}

static bool is_private(const char *content)
{
    return strstr(content, "PRIVATE KEY-") != NULL || strstr(content, "PRIVATE KEY -") != NULL ||
           strstr(content, "PuTTY-User-Key-File") != NULL;
}

bool ssh_keys_parse(char *content, struct json_object *keys, struct text *why)
{
    struct lines lines = {content, 0};
    bool has_key = false;
    if (is_private(content)) {
        text_fail(why, CODE_CLOUD_INIT,
                  "this is a private key; give the public key, usually the file ending in .pub");
        return false;
    }
    for (char *line; (line = next_line(&lines)) != NULL;) {
        unsigned number = lines.number;
        if (*line == '\0' || *line == '#')
            continue;
        has_key = strcmp(line, BLOCK_BEGIN) == 0 ? read_block(&lines, keys) : read_line(line, keys);
        if (!has_key) {
            text_fail(why, CODE_CLOUD_INIT,
                      "line %u is not a complete public SSH key (example: ssh-ed25519 AAAAC3... "
                      "user@host, on one line)",
                      number);
            return false;
        }
    }
    if (!has_key)
        text_fail(why, CODE_CLOUD_INIT, "there is no public SSH key in it");
    return has_key;
}

// The base64 text of every key begins with AAAA.
bool ssh_keys_read(const char *value, struct json_object *keys, struct text *why)
{
    TEXT(problem, NAME_MAX);
    struct user_text text = {.bytes = NULL};
    bool is_literal =
        strstr(value, " AAAA") != NULL || strchr(value, '\n') != NULL || is_private(value);
    if (!is_literal && !user_text_read(&text, value, why))
        return false;
    char *content = is_literal ? strdup(value) : text.bytes;
    bool is_parsed = content != NULL && !text.is_binary && ssh_keys_parse(content, keys, &problem);
    free(content);
    if (!is_parsed)
        text_fail(why, CODE_CLOUD_INIT, "%s: %s", is_literal ? "--ssh-key" : value,
                  text.is_binary ? "not a text file" : problem.bytes);
    return is_parsed;
}
