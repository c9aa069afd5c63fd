// SPDX-License-Identifier: Apache-2.0
#include "base/cli/value_shares.h"

#include <string.h>
#include <strings.h>

#include "base/cli/value.h"

static const char blanks[] = " \t\r\n";

bool value_parse_shares(const char *string, uint64_t *shares)
{
    static const struct {
        const char *name;
        uint64_t shares;
    } levels[] = {{"low", 500}, {"normal", VALUE_SHARES_NORMAL}, {"high", 2000}};
    const struct value_rule rule = {.min = 1, .max = VALUE_SHARES_MAX};
    string += strspn(string, blanks);
    for (size_t i = 0; i < sizeof(levels) / sizeof(levels[0]); i++) {
        size_t length = strlen(levels[i].name);
        if (strncasecmp(string, levels[i].name, length) == 0 &&
            string[length + strspn(string + length, blanks)] == '\0') {
            *shares = levels[i].shares;
            return true;
        }
    }
    return value_parse_number(string, &rule, shares, NULL);
}
