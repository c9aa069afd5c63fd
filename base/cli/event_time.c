// SPDX-License-Identifier: Apache-2.0
#include "base/cli/event_time.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/cli/value.h"
#include "base/text.h"

#define DIGITS "0123456789"

// No duration that people type has as many digits as a time since 1970.
static bool parse_epoch(const char *string, uint64_t *time_ms)
{
    const char *digits = string + (string[0] == '@');
    size_t length = strspn(digits, DIGITS);
    if (digits[length] != '\0' || length < (digits == string ? 9 : 1) || length > 15)
        return false;
    *time_ms = strtoull(digits, NULL, 10) * (length > 11 ? 1 : 1000);
    return true;
}

// The rest of the string behind the first format that fits; `*parts` changes only then.
static const char *parse_any(const char *string, const char *const *formats, struct tm *parts)
{
    for (; *formats != NULL; formats++) {
        struct tm tried = *parts;
        const char *rest = strptime(string, *formats, &tried);
        if (rest != NULL) {
            *parts = tried;
            return rest;
        }
    }
    return NULL;
}

static const char *parse_fraction(const char *rest, uint64_t *ms)
{
    if (rest[0] != '.' || strspn(rest + 1, DIGITS) == 0)
        return rest;
    uint64_t unit = 100;
    for (rest++; *rest >= '0' && *rest <= '9'; rest++, unit /= 10)
        *ms += (uint64_t)(*rest - '0') * unit;
    return rest;
}

static bool parse_calendar(const char *string, uint64_t now_ms, uint64_t *time_ms)
{
    static const char *const formats[] = {"%Y-%m-%d %H:%M:%S",
                                          "%Y-%m-%dT%H:%M:%S",
                                          "%Y-%m-%d %H:%M",
                                          "%Y-%m-%dT%H:%M",
                                          "%Y-%m-%d",
                                          "%H:%M:%S",
                                          "%H:%M",
                                          "today",
                                          "yesterday",
                                          NULL};
    time_t now = (time_t)(now_ms / 1000);
    struct tm parts, zone = {0};
    uint64_t fraction_ms = 0;
    localtime_r(&now, &parts);
    parts.tm_hour = parts.tm_min = parts.tm_sec = 0;
    parts.tm_isdst = -1;
    const char *rest = parse_any(string, formats, &parts);
    if (rest == NULL)
        return false;
    rest = parse_fraction(rest, &fraction_ms);
    bool has_zone = rest[0] != '\0';
    if (has_zone && ((rest = strptime(rest, " %z", &zone)) == NULL || rest[0] != '\0'))
        return false;
    // strptime accepts 30 February, which the conversion turns into another day.
    struct tm normal = parts;
    timegm(&normal);
    if (normal.tm_mday != parts.tm_mday)
        return false;
    parts.tm_mday -= strcmp(string, "yesterday") == 0;
    time_t seconds = has_zone ? timegm(&parts) - zone.tm_gmtoff : mktime(&parts);
    *time_ms = seconds > 0 ? (uint64_t)seconds * 1000 + fraction_ms : 0;
    return true;
}

static bool parse_age(const char *string, uint64_t now_ms, uint64_t *time_ms)
{
    char duration[64];
    uint64_t age_ms;
    string += string[0] == '-';
    size_t length = strlen(string);
    if (length >= sizeof(duration) || strchr(string, ':') != NULL)
        return false;
    text_copy(duration, sizeof(duration), string);
    if (length > 3 && strcasecmp(duration + length - 3, "ago") == 0)
        duration[length - 3] = '\0';
    if (!value_parse_duration(duration, NULL, &age_ms, NULL))
        return false;
    *time_ms = age_ms < now_ms ? now_ms - age_ms : 0;
    return true;
}

bool event_time_parse(const char *string, uint64_t now_ms, uint64_t *time_ms, struct text *why)
{
    if (parse_epoch(string, time_ms) || parse_calendar(string, now_ms, time_ms) ||
        parse_age(string, now_ms, time_ms))
        return true;
    text_add(why, "invalid time '%.60s' (examples: 2h, yesterday, 14:30, '2025-03-01 14:30')",
             string);
    return false;
}

void event_time_add(struct text *text, uint64_t time_ms)
{
    char formatted[64] = "";
    time_t seconds = (time_t)(time_ms / 1000);
    struct tm parts;
    if (localtime_r(&seconds, &parts) != NULL)
        strftime(formatted, sizeof(formatted), "%Y-%m-%d %H:%M:%S", &parts);
    text_add(text, "%s", formatted);
}
