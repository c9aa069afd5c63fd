// SPDX-License-Identifier: Apache-2.0
// Sizes, and rates, which are sizes per second.
#include <string.h>

#include "base/cli/value_scan.h"
#include "base/text.h"

// Row i is 1024^i bytes.
static const struct {
    const char *symbol, *spellings;
} byte_units[] = {
    {"B", "b byte bytes"},
    {"KiB", "k kb ki kib kbyte kbytes kilobyte kilobytes kibibyte kibibytes"},
    {"MiB", "m mb mi mib mbyte mbytes megabyte megabytes mebibyte mebibytes"},
    {"GiB", "g gb gi gib gbyte gbytes gigabyte gigabytes gibibyte gibibytes"},
    {"TiB", "t tb ti tib tbyte tbytes terabyte terabytes tebibyte tebibytes"},
    {"PiB", "p pb pi pib pbyte pbytes petabyte petabytes pebibyte pebibytes"},
    {"EiB", "e eb ei eib ebyte ebytes exabyte exabytes exbibyte exbibytes"},
};

static const struct {
    uint64_t bytes_per_s;
    const char *spellings;
} bit_rate_units[] = {
    {125, "kbit kbit/s kbits/s kbps"},
    {125000, "mbit mbit/s mbits/s mbps"},
    {125000000, "gbit gbit/s gbits/s gbps"},
};

enum { BYTE_UNITS = sizeof(byte_units) / sizeof(byte_units[0]), MIB = 1 << 20 };

static const struct value_rule size_defaults = {.name = "size", .example = "10G", .bare_unit = 1};

// Exact, unlike text_add_size: a limit in a message can be typed back in.
static void add_size(struct text *text, uint64_t bytes)
{
    size_t unit = 0;
    for (; bytes > 0 && bytes % 1024 == 0 && unit + 1 < BYTE_UNITS; unit++)
        bytes /= 1024;
    text_add(text, "%llu %s", (unsigned long long)bytes, byte_units[unit].symbol);
}

static void add_rate(struct text *text, uint64_t bytes_per_s)
{
    add_size(text, bytes_per_s);
    text_add(text, "/s");
}

// 0 if `word` is not a unit.
static uint64_t find_byte_unit(const struct value_scan *scan, struct value_word word)
{
    if (word.length == 0)
        return scan->rule.bare_unit;
    for (size_t i = 0; i < BYTE_UNITS; i++) {
        if (value_word_is_in(word, byte_units[i].spellings))
            return UINT64_C(1) << (10 * i);
    }
    return 0;
}

static bool round_up(const struct value_scan *scan, uint64_t step, uint64_t *bytes)
{
    return !__builtin_add_overflow(*bytes, (step - *bytes % step) % step, bytes) ||
           value_scan_fail(scan, "too large");
}

static bool to_bytes(const struct value_scan *scan, const struct value_decimal *number,
                     uint64_t unit, uint64_t *bytes)
{
    bool is_exact;
    if (unit == 1 && number->denominator > 1)
        return value_scan_fail(scan, "a fraction needs a unit larger than bytes");
    if (!value_scan_scale(scan, number, unit, bytes, &is_exact))
        return false;
    if (!is_exact && __builtin_add_overflow(*bytes, 1, bytes))
        return value_scan_fail(scan, "too large");
    if (number->numerator > 0 && scan->rule.step > 1)
        return round_up(scan, scan->rule.step, bytes);
    if (is_exact || unit < MIB)
        return true;
    return round_up(scan, unit / 1024 < MIB ? unit / 1024 : MIB, bytes);
}

static bool scan_size(struct value_scan *scan, uint64_t *bytes)
{
    struct value_decimal number;
    if (!value_scan_decimal(scan, &number))
        return false;
    struct value_word word = value_scan_word(scan);
    uint64_t unit = find_byte_unit(scan, word);
    if (unit == 0)
        return value_scan_fail_unit(scan, word);
    return value_scan_end(scan) && to_bytes(scan, &number, unit, bytes);
}

bool value_parse_size(const char *string, const struct value_rule *rule, uint64_t *bytes,
                      struct text *why)
{
    struct value_scan scan = value_scan_begin(string, rule, &size_defaults, why);
    uint64_t value = 0;
    if (*scan.at == '+')
        return value_scan_fail(&scan, "a relative size is not allowed here");
    return scan_size(&scan, &value) && value_scan_accept(&scan, value, add_size, bytes);
}

bool value_parse_new_size(const char *string, const struct value_rule *rule, uint64_t current_bytes,
                          uint64_t *bytes, struct text *why)
{
    struct value_scan scan = value_scan_begin(string, rule, &size_defaults, why);
    uint64_t value = 0;
    if (rule == NULL || rule->example == NULL)
        scan.rule.example = "80G or +10G";
    bool is_relative = value_scan_character(&scan, '+');
    if (!scan_size(&scan, &value))
        return false;
    if (is_relative && __builtin_add_overflow(value, current_bytes, &value))
        return value_scan_fail(&scan, "too large");
    return value_scan_accept(&scan, value, add_size, bytes);
}

// --- rates ---------------------------------------------------------------------------------------

static struct value_word without_suffix(struct value_word word, const char *suffix)
{
    size_t length = strlen(suffix);
    if (word.length >= length &&
        strncasecmp(word.start + word.length - length, suffix, length) == 0)
        word.length -= length;
    return word;
}

// In bytes per second; 0 if `word` is not a unit.
static uint64_t find_rate_unit(const struct value_scan *scan, struct value_word word)
{
    // "MBps" is bytes and "Mbps" is bits: the one place where letter case decides.
    if (word.length == 4 && strncmp(word.start + 1, "Bps", 3) == 0)
        return find_byte_unit(scan, without_suffix(word, "ps"));
    for (size_t i = 0; i < sizeof(bit_rate_units) / sizeof(bit_rate_units[0]); i++) {
        if (value_word_is_in(word, bit_rate_units[i].spellings))
            return bit_rate_units[i].bytes_per_s;
    }
    return find_byte_unit(scan, without_suffix(without_suffix(word, "/sec"), "/s"));
}

// "Mb" and "Gb/s" are bits to a network engineer and bytes to many others.
static bool is_bits_or_bytes(struct value_word word)
{
    return word.length >= 2 && strchr("KMG", word.start[0]) != NULL && word.start[1] == 'b' &&
           (word.length == 2 || word.start[2] == '/');
}

bool value_parse_rate(const char *string, const struct value_rule *rule, uint64_t *bytes_per_s,
                      struct text *why)
{
    static const struct value_rule defaults = {.name = "rate", .example = "100M", .bare_unit = 1};
    struct value_scan scan = value_scan_begin(string, rule, &defaults, why);
    struct value_decimal number;
    uint64_t value = 0;
    if (!value_scan_decimal(&scan, &number))
        return false;
    struct value_word word = value_scan_word(&scan);
    if (is_bits_or_bytes(word))
        return value_scan_fail(&scan, "the unit is ambiguous; write %cB/s or %cbit/s", *word.start,
                               *word.start);
    uint64_t unit = find_rate_unit(&scan, word);
    if (unit == 0)
        return value_scan_fail_unit(&scan, word);
    return value_scan_end(&scan) && to_bytes(&scan, &number, unit, &value) &&
           value_scan_accept(&scan, value, add_rate, bytes_per_s);
}
