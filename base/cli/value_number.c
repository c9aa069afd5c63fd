// SPDX-License-Identifier: Apache-2.0
#include "base/cli/value_scan.h"
#include "base/text.h"

static void add_number(struct text *text, uint64_t number)
{
    text_add(text, "%llu", (unsigned long long)number);
}

bool value_parse_number(const char *string, const struct value_rule *rule, uint64_t *number,
                        struct text *why)
{
    static const struct value_rule defaults = {.name = "number", .example = "4"};
    struct value_scan scan = value_scan_begin(string, rule, &defaults, why);
    struct value_decimal decimal;
    value_scan_character(&scan, '+');
    if (!value_scan_decimal(&scan, &decimal) || !value_scan_end(&scan))
        return false;
    // Also "1.000", which is a thousand to some.
    if (decimal.denominator > 1)
        return value_scan_fail(&scan, "must be a whole number");
    return value_scan_accept(&scan, decimal.whole, add_number, number);
}
