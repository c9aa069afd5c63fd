// SPDX-License-Identifier: Apache-2.0
#include <string.h>

#include "base/cli/value_scan.h"
#include "base/text.h"

enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR, WEEK = 7 * DAY };

static const struct {
    uint64_t ms;
    const char *spellings; // the first is used in messages
} units[] = {
    {WEEK, "w wk wks week weeks"},         {DAY, "d day days"},
    {HOUR, "h hr hrs hour hours"},         {MINUTE, "min m mins minute minutes"},
    {SECOND, "s sec secs second seconds"}, {1, "ms msec msecs millisecond milliseconds"},
};

enum { UNITS = sizeof(units) / sizeof(units[0]) };

static void add_duration(struct text *text, uint64_t ms)
{
    size_t i = 0;
    while (ms % units[i].ms != 0)
        i++;
    text_add(text, "%llu %.*s", (unsigned long long)(ms / units[i].ms),
             (int)strcspn(units[i].spellings, " "), units[i].spellings);
}

// 0 if `word` is not a unit.
static uint64_t find_unit(struct value_word word)
{
    for (size_t i = 0; i < UNITS; i++) {
        if (value_word_is_in(word, units[i].spellings))
            return units[i].ms;
    }
    return 0;
}

static bool add_term(const struct value_scan *scan, const struct value_decimal *number,
                     uint64_t unit, uint64_t *ms)
{
    uint64_t term;
    bool is_exact;
    if (!value_scan_scale(scan, number, unit, &term, &is_exact))
        return false;
    if (!is_exact)
        return value_scan_fail(scan, "must be a multiple of 1 ms");
    return !__builtin_add_overflow(*ms, term, ms) || value_scan_fail(scan, "too large");
}

// `previous`: the unit of the term before this one, or 0.
static bool scan_unit(struct value_scan *scan, uint64_t previous, uint64_t *unit)
{
    struct value_word word = value_scan_word(scan);
    if (word.length == 0) {
        *unit = scan->rule.bare_unit;
        return value_scan_end(scan) &&
               (previous == 0 || value_scan_fail(scan, "the last number needs a unit"));
    }
    // systemd reads "5M" as months. After hours it can only be minutes.
    if (word.length == 1 && *word.start == 'M' && previous != HOUR)
        return value_scan_fail(scan, "the unit 'M' is ambiguous; write 'min' for minutes");
    *unit = find_unit(word);
    if (*unit == 0)
        return value_scan_fail_unit(scan, word);
    return previous == 0 || *unit < previous ||
           value_scan_fail(scan, "units must go from larger to smaller");
}

// "90", "1.5h", "1h 30min"
static bool scan_terms(struct value_scan *scan, uint64_t *ms)
{
    uint64_t unit = 0;
    do {
        struct value_decimal number;
        if (!value_scan_decimal(scan, &number) || !scan_unit(scan, unit, &unit) ||
            !add_term(scan, &number, unit, ms))
            return false;
    } while (*scan->at >= '0' && *scan->at <= '9');
    return value_scan_end(scan);
}

// "01:30:00"
static bool scan_clock(struct value_scan *scan, uint64_t *ms)
{
    for (uint64_t unit = HOUR; unit >= SECOND; unit /= 60) {
        struct value_decimal number;
        if (unit != HOUR && !value_scan_character(scan, ':'))
            return value_scan_fail(scan, "ambiguous; write HH:MM:SS or use units");
        if (!value_scan_decimal(scan, &number) || !add_term(scan, &number, unit, ms))
            return false;
        if (unit != HOUR && number.whole >= 60)
            return value_scan_fail(scan, "minutes and seconds must be below 60");
    }
    return value_scan_end(scan);
}

bool value_parse_duration(const char *string, const struct value_rule *rule, uint64_t *ms,
                          struct text *why)
{
    static const struct value_rule defaults = {
        .name = "duration", .example = "30s", .bare_unit = SECOND};
    struct value_scan scan = value_scan_begin(string, rule, &defaults, why);
    uint64_t value = 0;
    value_scan_character(&scan, '+');
    bool is_read =
        strchr(string, ':') != NULL ? scan_clock(&scan, &value) : scan_terms(&scan, &value);
    return is_read && value_scan_accept(&scan, value, add_duration, ms);
}
