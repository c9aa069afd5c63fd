// SPDX-License-Identifier: Apache-2.0
// A MAC address is 12 hexadecimal digits in 1, 2, 3 or 6 groups of equal length, with the same
// separator between all groups. With six groups a leading zero may be omitted, as ether_ntoa does.
#include <stdlib.h>
#include <string.h>

#include "base/cli/value_scan.h"

enum { DIGITS = 2 * VALUE_MAC_BYTES };

static bool scan_groups(struct value_scan scan, size_t group_count, char separator,
                        uint64_t *address)
{
    size_t width = DIGITS / group_count;
    *address = 0;
    for (size_t i = 0; i < group_count; i++) {
        char digits[DIGITS + 1] = "";
        if (i > 0 && separator != ' ' && !value_scan_character(&scan, separator))
            return false;
        size_t length = strspn(scan.at, "0123456789abcdefABCDEF");
        if (length != width && !(width == 2 && length == 1))
            return false;
        memcpy(digits, scan.at, length);
        *address = *address << (4 * width) | strtoull(digits, NULL, 16);
        scan.at += length;
        value_scan_blanks(&scan);
    }
    return *scan.at == '\0';
}

static bool scan_address(const struct value_scan *scan, uint64_t *address)
{
    static const size_t group_counts[] = {6, 3, 2, 1};
    for (size_t i = 0; i < sizeof(group_counts) / sizeof(group_counts[0]); i++) {
        for (const char *separator = ":-. "; *separator != '\0'; separator++) {
            if (scan_groups(*scan, group_counts[i], *separator, address))
                return true;
        }
    }
    return false;
}

bool value_parse_mac(const char *string, uint8_t mac[VALUE_MAC_BYTES], struct text *why)
{
    static const struct value_rule defaults = {.name = "MAC address",
                                               .example = "02:12:34:56:78:9a"};
    struct value_scan scan = value_scan_begin(string, NULL, &defaults, why);
    uint64_t address;
    if (!scan_address(&scan, &address))
        return value_scan_fail(&scan, "expected six hexadecimal bytes");
    if ((address >> 40 & 1) != 0)
        return value_scan_fail(&scan, "it is a multicast address; the first byte must be even");
    for (int i = VALUE_MAC_BYTES - 1; i >= 0; i--, address >>= 8)
        mac[i] = (uint8_t)address;
    return true;
}
