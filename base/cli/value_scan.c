// SPDX-License-Identifier: Apache-2.0
#include "base/cli/value_scan.h"

#include <string.h>

#include "base/check.h"
#include "base/text.h"

enum { QUOTED_BYTES_MAX = 60 };

static const uint64_t denominator_max = UINT64_C(1000000000000000000);

static bool is_digit(char character)
{
    return character >= '0' && character <= '9';
}

static int to_lower(char character)
{
    return character >= 'A' && character <= 'Z' ? character - 'A' + 'a' : character;
}

struct value_scan value_scan_begin(const char *string, const struct value_rule *rule,
                                   const struct value_rule *defaults, struct text *why)
{
    struct value_scan scan = {string, string, rule != NULL ? *rule : *defaults, why};
    if (scan.rule.name == NULL)
        scan.rule.name = defaults->name;
    if (scan.rule.example == NULL)
        scan.rule.example = defaults->example;
    if (scan.rule.bare_unit == 0)
        scan.rule.bare_unit = defaults->bare_unit;
    if (scan.rule.max == 0)
        scan.rule.max = UINT64_MAX;
    if (scan.rule.step == 0)
        scan.rule.step = 1;
    value_scan_blanks(&scan);
    return scan;
}

// --- tokens --------------------------------------------------------------------------------------

// Text that is pasted from a web page often has a no-break space before the unit.
static size_t blank_length(const char *at)
{
    static const char *const wide[] = {"\u00a0", "\u2009", "\u202f"};
    for (size_t i = 0; i < sizeof(wide) / sizeof(wide[0]); i++) {
        if (strncmp(at, wide[i], strlen(wide[i])) == 0)
            return strlen(wide[i]);
    }
    return strspn(at, " \t\n\v\f\r");
}

void value_scan_blanks(struct value_scan *scan)
{
    for (size_t length; (length = blank_length(scan->at)) > 0;)
        scan->at += length;
}

bool value_scan_character(struct value_scan *scan, char character)
{
    if (*scan->at != character)
        return false;
    scan->at++;
    value_scan_blanks(scan);
    return true;
}

struct value_word value_scan_word(struct value_scan *scan)
{
    struct value_word word = {scan->at, 0};
    for (; (to_lower(*scan->at) >= 'a' && to_lower(*scan->at) <= 'z') || *scan->at == '/';
         scan->at++)
        word.length++;
    value_scan_blanks(scan);
    return word;
}

bool value_word_is_in(struct value_word word, const char *words)
{
    while (*words != '\0') {
        size_t length = strcspn(words, " ");
        if (length == word.length && strncasecmp(words, word.start, length) == 0)
            return true;
        words += length + (words[length] == ' ');
    }
    return false;
}

// --- messages ------------------------------------------------------------------------------------

static void add_quoted(struct text *text, const char *start, size_t length)
{
    size_t shown = length < QUOTED_BYTES_MAX ? length : QUOTED_BYTES_MAX;
    while (shown > 0 && shown < length && (start[shown] & 0xc0) == 0x80) // inside a UTF-8 sequence
        shown--;
    text_add(text, "'%.*s%s'", (int)shown, start, shown < length ? "..." : "");
}

bool value_scan_fail(const struct value_scan *scan, const char *format, ...)
{
    va_list arguments;
    if (scan->why == NULL)
        return false;
    text_add(scan->why, "invalid %s ", scan->rule.name);
    add_quoted(scan->why, scan->string, strlen(scan->string));
    text_add(scan->why, ": ");
    va_start(arguments, format);
    text_add_arguments(scan->why, format, arguments);
    va_end(arguments);
    text_add(scan->why, " (example: %s)", scan->rule.example);
    return false;
}

static bool fail_at(const struct value_scan *scan, const char *problem, struct value_word word)
{
    TEXT(quoted, QUOTED_BYTES_MAX + 8);
    add_quoted(&quoted, word.start, word.length);
    return value_scan_fail(scan, "%s %s", problem, quoted.bytes);
}

bool value_scan_fail_unit(const struct value_scan *scan, struct value_word unit)
{
    return fail_at(scan, "unknown unit", unit);
}

bool value_scan_end(const struct value_scan *scan)
{
    return *scan->at == '\0' ||
           fail_at(scan, "unexpected", (struct value_word){scan->at, strlen(scan->at)});
}

// --- numbers -------------------------------------------------------------------------------------

static bool scan_whole(struct value_scan *scan, uint64_t *whole)
{
    for (; is_digit(*scan->at); scan->at++) {
        if (__builtin_mul_overflow(*whole, 10, whole) ||
            __builtin_add_overflow(*whole, (uint64_t)(*scan->at - '0'), whole))
            return value_scan_fail(scan, "too large");
    }
    return true;
}

// The cursor is at the decimal point or comma.
static bool scan_fraction(struct value_scan *scan, struct value_decimal *number)
{
    if (*scan->at == ',' && strspn(scan->at + 1, "0123456789") == 3)
        return value_scan_fail(scan, "the comma is ambiguous; omit thousands separators and write "
                                     "a fraction with a point");
    for (scan->at++; is_digit(*scan->at); scan->at++) {
        if (number->denominator == denominator_max)
            return value_scan_fail(scan, "too many decimal places");
        number->numerator = number->numerator * 10 + (uint64_t)(*scan->at - '0');
        number->denominator *= 10;
    }
    return true;
}

static bool is_at_fraction(const struct value_scan *scan)
{
    return (*scan->at == '.' || *scan->at == ',') && is_digit(scan->at[1]);
}

bool value_scan_decimal(struct value_scan *scan, struct value_decimal *number)
{
    *number = (struct value_decimal){.denominator = 1};
    if (*scan->at == '-' && is_digit(scan->at[1]))
        return value_scan_fail(scan, "must not be negative");
    if (!is_digit(*scan->at) && !(*scan->at == '.' && is_at_fraction(scan)))
        return value_scan_fail(scan, "expected a number");
    if (!scan_whole(scan, &number->whole) || (is_at_fraction(scan) && !scan_fraction(scan, number)))
        return false;
    value_scan_blanks(scan);
    return true;
}

bool value_scan_scale(const struct value_scan *scan, const struct value_decimal *number,
                      uint64_t unit, uint64_t *product, bool *is_exact)
{
    // Digit by digit from the right: a step stays below 10 * unit, which fits in 64 bits.
    uint64_t fraction = 0, digits = number->numerator;
    CHECK(unit <= UINT64_MAX / 10);
    *is_exact = true;
    for (uint64_t place = 1; place < number->denominator; place *= 10, digits /= 10) {
        fraction += digits % 10 * unit;
        *is_exact = *is_exact && fraction % 10 == 0;
        fraction /= 10;
    }
    if (__builtin_mul_overflow(number->whole, unit, product) ||
        __builtin_add_overflow(*product, fraction, product))
        return value_scan_fail(scan, "too large");
    return true;
}

static void add_range(struct text *text, const struct value_rule *rule,
                      void (*add_quantity)(struct text *text, uint64_t value))
{
    bool has_min = rule->min > 0, has_max = rule->max < UINT64_MAX;
    text_add(text, "%s%s", rule->allows_zero && has_min ? "0 or " : "",
             has_min && has_max ? "between "
             : has_min          ? "at least "
                                : "at most ");
    if (has_min)
        add_quantity(text, rule->min);
    if (has_min && has_max)
        text_add(text, " and ");
    if (has_max)
        add_quantity(text, rule->max);
}

bool value_scan_accept(const struct value_scan *scan, uint64_t value,
                       void (*add_quantity)(struct text *text, uint64_t value), uint64_t *result)
{
    const struct value_rule *rule = &scan->rule;
    TEXT(demand, 100);
    if ((value < rule->min && !(value == 0 && rule->allows_zero)) || value > rule->max) {
        add_range(&demand, rule, add_quantity);
        return value_scan_fail(scan, "must be %s", demand.bytes);
    }
    if (value % rule->step != 0) {
        add_quantity(&demand, rule->step);
        return value_scan_fail(scan, "must be a multiple of %s", demand.bytes);
    }
    *result = value;
    return true;
}
