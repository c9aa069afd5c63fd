// SPDX-License-Identifier: Apache-2.0
// What the parsers of value.h share: a cursor over the input, exact decimal numbers, the check
// against a rule, and the form of the error message. Private to value_*.c.
#pragma once

#include <stddef.h>

#include "base/cli/value.h"

struct value_scan {
    const char *string;     // the whole input
    const char *at;         // the next character
    struct value_rule rule; // with all defaults filled in
    struct text *why;
};

// whole + numerator / denominator. No floating point, so large sizes stay exact.
struct value_decimal {
    uint64_t whole, numerator, denominator;
};

// A run of characters in the input.
struct value_word {
    const char *start;
    size_t length;
};

// `defaults` gives the name, the example and the bare unit where `rule` does not.
// The cursor starts at the first character that is not a blank.
struct value_scan value_scan_begin(const char *string, const struct value_rule *rule,
                                   const struct value_rule *defaults, struct text *why);

// These advance the cursor past what they read and past the blanks after it.
void value_scan_blanks(struct value_scan *scan);
bool value_scan_character(struct value_scan *scan, char character);
struct value_word value_scan_word(struct value_scan *scan); // letters and '/'; may be empty

// `words` is a list separated by spaces. Letter case is ignored.
bool value_word_is_in(struct value_word word, const char *words);

// The following return false after they have written the message.
bool value_scan_fail(const struct value_scan *scan, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool value_scan_fail_unit(const struct value_scan *scan, struct value_word unit);
bool value_scan_decimal(struct value_scan *scan, struct value_decimal *number);
bool value_scan_end(const struct value_scan *scan);
// number * unit, rounded down; `is_exact` tells whether nothing was lost.
bool value_scan_scale(const struct value_scan *scan, const struct value_decimal *number,
                      uint64_t unit, uint64_t *product, bool *is_exact);
// Stores `value` in `result` if the rule allows it. `add_quantity` prints a limit.
bool value_scan_accept(const struct value_scan *scan, uint64_t value,
                       void (*add_quantity)(struct text *text, uint64_t value), uint64_t *result);
