// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/report/redact.h"

#include <ctype.h>
#include <string.h>

#include "base/escape.h"
#include "base/text.h"

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define DIGITS  "0123456789"

enum {
    LINE_BYTES = 4096,     // the rest of a longer line is dropped
    LEARNED_BYTES_MIN = 6, // a shorter value would match ordinary text
    BASE64_BYTES_MIN = 40,
};

// Each of these returns where the secret part of the line begins, or NULL.

static const char *earlier(const char *one, const char *other)
{
    return one == NULL || (other != NULL && other < one) ? other : one;
}

static const char *after_word(const char *line)
{
    static const char *const words[] = {
        "passw",  "passphrase", "secret", "credential",   "community",
        "DHHC-1", "NVMeTLSkey", "Bearer", "cluster join",
    };
    const char *found = NULL;
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        const char *at = strcasestr(line, words[i]);
        if (at != NULL) {
            at += strlen(words[i]);
            // "password_in", but not the rest of a secret that merely contains the word.
            size_t rest = strspn(at, LETTERS "_");
            found = earlier(found, rest <= strlen("ord_in") ? at + rest : at);
        }
    }
    return found;
}

static const char *after_setting(const char *line)
{
    static const char *const endings[] = {"key", "pass", "pwd", "psk", "api_token", "auth_token"};
    const char *found = NULL;
    for (size_t i = 0; i < sizeof(endings) / sizeof(endings[0]); i++) {
        for (const char *at = line; (at = strcasestr(at, endings[i])) != NULL;) {
            at += strlen(endings[i]);
            const char *sign = at + strspn(at, "\"' ");
            // corosync-cmapctl prints "totem.key (str) = ...".
            if (*sign == ':' || *sign == '=' || strncmp(sign, "(str)", 5) == 0 ||
                strncmp(sign, "(bin)", 5) == 0)
                found = earlier(found, at);
        }
    }
    return found;
}

static const char *after_agent_flag(const char *line)
{
    const char *agent = earlier(strcasestr(line, "fenc"), strcasestr(line, "ipmi"));
    for (const char *at = agent; at != NULL && (at = strchr(at + 1, '-')) != NULL;) {
        bool begins_word =
            strchr(" '\",", at[-1]) != NULL || (at - line >= 4 && strncmp(at - 4, "\\040", 4) == 0);
        if (begins_word && tolower((unsigned char)at[1]) == 'p')
            return at + 2;
    }
    return NULL;
}

// In fstab a blank is written \040, and a real one ends the options.
static const char *after_fence_command(const char *line)
{
    const char *at = strstr(line, "fence=");
    if (at == NULL || strncmp(at, "fence=COMMAND", strlen("fence=COMMAND")) == 0 || at[6] == ' ')
        return NULL;
    at += strcspn(at, " ,\\");
    return *at == ',' || at[strspn(at, " " DIGITS)] == '\0' ? NULL : at;
}

static const char *after_url_user(const char *line)
{
    for (const char *at = line; (at = strstr(at, "://")) != NULL;) {
        at += strlen("://");
        const char *end = memchr(at, '@', strcspn(at, " "));
        const char *colon = end != NULL ? memchr(at, ':', (size_t)(end - at)) : NULL;
        if (colon != NULL)
            return colon;
    }
    return NULL;
}

static const char *find_labelled(const char *line)
{
    return earlier(earlier(after_word(line), after_setting(line)), after_agent_flag(line));
}

static bool is_base64(const char *line)
{
    size_t length = strlen(line);
    return length >= BASE64_BYTES_MIN && line[0] != '=' &&
           strspn(line, LETTERS DIGITS "+/=") == length;
}

// Copies the line at *cursor with blanks for tabs and NUL bytes, and moves on. False at the end.
static bool next_line(const char **cursor, const char *end, char line[LINE_BYTES])
{
    size_t length = 0;
    if (*cursor >= end)
        return false;
    for (; *cursor < end && **cursor != '\n'; ++*cursor) {
        if (length < LINE_BYTES - 1 && **cursor != '\r')
            line[length++] = **cursor == '\t' || **cursor == '\0' ? ' ' : **cursor;
    }
    *cursor += *cursor < end;
    line[length] = '\0';
    return true;
}

void redact_learn(struct paths *secrets, const char *text)
{
    char line[LINE_BYTES], value[LINE_BYTES];
    for (const char *end = text + strlen(text); next_line(&text, end, line);) {
        const char *at = line[strspn(line, " ")] != '#' ? find_labelled(line) : NULL;
        if (at == NULL)
            continue;
        at += strncmp(at, "\\040", 4) == 0 ? 4 : strspn(at, " :=\"'");
        snprintf(value, sizeof(value), "%.*s", (int)strcspn(at, " ,\"'\\"), at);
        if (strlen(value) >= LEARNED_BYTES_MIN)
            paths_add(secrets, value);
    }
}

static const char *find_secret(const struct paths *secrets, const char *line)
{
    const char *found = earlier(find_labelled(line), after_fence_command(line));
    found = earlier(found, after_url_user(line));
    for (size_t i = 0; i < secrets->count; i++)
        found = earlier(found, strstr(line, secrets->each[i]));
    return is_base64(line) ? line : found;
}

void redact_write(const struct paths *secrets, const char *text, size_t length, FILE *out)
{
    char line[LINE_BYTES];
    bool is_in_pem = false;
    for (const char *end = text + length; next_line(&text, end, line);) {
        const char *begin = strstr(line, "-----BEGIN ");
        const char *secret = is_in_pem ? line : earlier(begin, find_secret(secrets, line));
        is_in_pem = (is_in_pem || begin != NULL) && strstr(line, "-----END ") == NULL;
        bool is_cut = secret != NULL && *secret != '\0';
        if (is_cut)
            line[secret - line] = '\0';
        escape_fprintf(out, "%s%s\n", line, is_cut ? " " REDACTED : "");
    }
}
