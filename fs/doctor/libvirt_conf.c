// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/libvirt_conf.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"

#define BLANKS " \t"
#define SPACE  " \t\r\n"
#define TRIPLE "\"\"\""

enum { LIST_DEPTH_MAX = 16 };

struct parser {
    const char *content, *at;
    const char *error;
};

// --- parsing ---------------------------------------------------------------------------------

static bool refuse(struct parser *parser, const char *error)
{
    parser->error = error;
    return false;
}

static void skip(struct parser *parser, const char *characters)
{
    parser->at += strspn(parser->at, characters);
}

static bool take(struct parser *parser, char character)
{
    bool is_there = *parser->at == character;
    parser->at += is_there;
    return is_there;
}

static bool parse_string(struct parser *parser, struct libvirt_setting *value)
{
    size_t quote_bytes = strncmp(parser->at, TRIPLE, 3) == 0 ? 3 : 1;
    const char *start = parser->at + quote_bytes, ends[] = {*parser->at, '\r', '\n', '\0'};
    const char *end = quote_bytes == 3 ? strstr(start, TRIPLE) : strpbrk(start, ends);
    if (end == NULL || *end != *parser->at)
        return refuse(parser, "unterminated string");
    CLEANUP_FREE char *string = memory_new((size_t)(end - start) + 1);
    memcpy(string, start, (size_t)(end - start));
    paths_add(&value->strings, string);
    parser->at = end + quote_bytes;
    value->type = LIBVIRT_STRING;
    return true;
}

static bool parse_number(struct parser *parser, struct libvirt_setting *value)
{
    char *end;
    if (!isdigit((unsigned char)parser->at[*parser->at == '-' || *parser->at == '+']))
        return refuse(parser, *parser->at == '#' ? "expected a value, found a comment"
                                                 : "expected a number, a quoted string or a list");
    value->number = strtol(parser->at, &end, 10);
    value->type = LIBVIRT_NUMBER;
    parser->at = end;
    return true;
}

static bool parse_value(struct parser *parser, struct libvirt_setting *value, int depth);

static bool parse_list(struct parser *parser, struct libvirt_setting *value, int depth)
{
    bool has_only_strings = true;
    skip(parser, SPACE);
    while (!take(parser, ']')) {
        if (!parse_value(parser, value, depth + 1))
            return false;
        has_only_strings &= value->type == LIBVIRT_STRING;
        skip(parser, SPACE);
        if (!take(parser, ',') && *parser->at != ']')
            return refuse(parser, "expected ',' or ']' in a list");
        skip(parser, SPACE);
    }
    value->type = has_only_strings ? LIBVIRT_STRING_LIST : LIBVIRT_OTHER_LIST;
    return true;
}

static bool parse_value(struct parser *parser, struct libvirt_setting *value, int depth)
{
    if (depth > LIST_DEPTH_MAX)
        return refuse(parser, "lists are nested too deeply");
    if (*parser->at == '"' || *parser->at == '\'')
        return parse_string(parser, value);
    return take(parser, '[') ? parse_list(parser, value, depth) : parse_number(parser, value);
}

static bool parse_assignment(struct parser *parser, const char *wanted,
                             struct libvirt_setting *setting)
{
    CLEANUP_SETTING struct libvirt_setting other = {0};
    const char *name = parser->at;
    if (!isalpha((unsigned char)*name))
        return refuse(parser, strncmp(name, "\xef\xbb\xbf", 3) == 0
                                  ? "unexpected byte order mark"
                                  : "expected the name of a setting");
    while (isalnum((unsigned char)*parser->at) || *parser->at == '_')
        parser->at++;
    bool is_wanted = setting->type == LIBVIRT_UNSET && name + strlen(wanted) == parser->at &&
                     strncmp(name, wanted, strlen(wanted)) == 0;
    struct libvirt_setting *value = is_wanted ? setting : &other;
    skip(parser, BLANKS);
    if (!take(parser, '='))
        return refuse(parser, "expected '='");
    skip(parser, BLANKS);
    value->start = (size_t)(parser->at - parser->content);
    if (!parse_value(parser, value, 0))
        return false;
    value->end = (size_t)(parser->at - parser->content);
    skip(parser, BLANKS);
    return true;
}

static bool parse_statement(struct parser *parser, const char *wanted,
                            struct libvirt_setting *setting)
{
    if (*parser->at != '#' && !parse_assignment(parser, wanted, setting))
        return false;
    if (*parser->at == '#')
        parser->at += strcspn(parser->at, "\r\n");
    if (*parser->at != '\0' && !take(parser, ';') && !take(parser, '\r') && !take(parser, '\n'))
        return refuse(parser, "unexpected text after a value");
    skip(parser, SPACE);
    return true;
}

bool libvirt_conf_find(const char *content, size_t length, const char *name,
                       struct libvirt_setting *setting, struct text *why)
{
    struct parser parser = {.content = content, .at = content};
    *setting = (struct libvirt_setting){0};
    skip(&parser, SPACE);
    while (*parser.at != '\0' && parse_statement(&parser, name, setting))
        ;
    if (strlen(content) != length)
        parser = (struct parser){content, content + strlen(content), "unexpected NUL byte"};
    if (parser.error == NULL)
        return true;
    unsigned line = 1;
    for (const char *at = content; at < parser.at; at++)
        line += *at == '\n';
    text_add(why, "line %u: %s", line, parser.error);
    return false;
}

void libvirt_setting_deinit(struct libvirt_setting *setting)
{
    paths_deinit(&setting->strings);
}

// --- editing ---------------------------------------------------------------------------------

static char *replace(const char *content, size_t start, size_t end, const char *with)
{
    size_t bytes = strlen(content) + strlen(with) + 1;
    char *changed = memory_new(bytes);
    snprintf(changed, bytes, "%.*s%s%s", (int)start, content, with, content + end);
    return changed;
}

char *libvirt_conf_set(const char *content, const char *name, const struct libvirt_setting *setting,
                       const char *value)
{
    if (setting->type != LIBVIRT_UNSET)
        return replace(content, setting->start, setting->end, value);
    size_t length = strlen(content);
    const char *newline = strstr(content, "\r\n") != NULL ? "\r\n" : "\n";
    TEXT(added, 2 * PATH_MAX);
    if (length > 0 && content[length - 1] != '\n')
        text_add(&added, "%s", newline);
    text_add(&added, "%s# Added by lunfs doctor --fix%s%s = %s%s", length > 0 ? newline : "",
             newline, name, value, newline);
    return replace(content, length, length, added.bytes);
}

char *libvirt_conf_prepend(const char *content, const char *name,
                           const struct libvirt_setting *setting, const char *string)
{
    char quote = strchr(string, '"') == NULL ? '"' : '\'';
    TEXT(added, 2 * PATH_MAX);
    if (strchr(string, quote) != NULL || strpbrk(string, "\r\n") != NULL)
        return NULL;
    if (setting->strings.count == 0) {
        text_add(&added, "[ %c%s%c ]", quote, string, quote);
        return libvirt_conf_set(content, name, setting, added.bytes);
    }
    // Repeating the space before the first element keeps one element a line, and its indentation.
    size_t start = setting->start + 1, space = strspn(content + start, SPACE);
    text_add(&added, "%.*s%c%s%c,%s", (int)(space < NAME_MAX ? space : 0), content + start, quote,
             string, quote, space == 0 ? " " : "");
    return replace(content, start, start, added.bytes);
}
