// SPDX-License-Identifier: Apache-2.0
// The value parsers: accepted spellings with their values, refused ones with their messages.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/cli/value.h"
#include "base/text.h"

#define KIB UINT64_C(1024)
#define MIB (KIB << 10)
#define GIB (KIB << 20)
#define TIB (KIB << 30)

enum { UNCHANGED = 4711 };

typedef bool parser(const char *, const struct value_rule *, uint64_t *, struct text *);

static void accepts(parser *parse, const struct value_rule *rule, const char *string,
                    uint64_t expected)
{
    uint64_t value = UNCHANGED;
    TEXT(why, VALUE_WHY_BYTES);
    if (!parse(string, rule, &value, &why) || value != expected || why.length > 0)
        fail_msg("'%s' gave %llu %s", string, (unsigned long long)value, why.bytes);
}

// The message names the value, has `cause` in it and shows an example.
static void refuses(parser *parse, const struct value_rule *rule, const char *string,
                    const char *cause)
{
    uint64_t value = UNCHANGED;
    TEXT(why, VALUE_WHY_BYTES);
    TEXT(quoted, 100);
    text_add(&quoted, "'%s': ", string);
    if (parse(string, rule, &value, &why) || strstr(why.bytes, cause) == NULL ||
        strstr(why.bytes, quoted.bytes) == NULL || strstr(why.bytes, "(example: ") == NULL)
        fail_msg("'%s' gave %llu %s", string, (unsigned long long)value, why.bytes);
    assert_false(parse(string, rule, &value, NULL));
    assert_int_equal(value, UNCHANGED);
}

static void test_size_spellings(void **state)
{
    static const char *const four_gib[] = {"4294967296",
                                           "4G",
                                           "4g",
                                           "4GiB",
                                           "4giB",
                                           "4GB",
                                           "4gb",
                                           "4Gb",
                                           "4Gi",
                                           "4GIB",
                                           "4 GB",
                                           " 4 G\r\n",
                                           "4\u00a0GB",
                                           "4.0G",
                                           "4,00 GB",
                                           "004G",
                                           "4096M",
                                           "4194304 kB",
                                           "4 GByte",
                                           "4294967296B",
                                           "4 gigabytes",
                                           "0.00390625T",
                                           "4294967296 bytes"};
    (void)state;
    for (size_t i = 0; i < sizeof(four_gib) / sizeof(four_gib[0]); i++)
        accepts(value_parse_size, NULL, four_gib[i], 4 * GIB);
    accepts(value_parse_size, NULL, "0", 0);
    accepts(value_parse_size, NULL, "010", 10);
    accepts(value_parse_size, NULL, "2PB", 2048 * TIB);
    accepts(value_parse_size, NULL, "15E", UINT64_C(15) << 60);
    accepts(value_parse_size, NULL, "18446744073709551615", UINT64_MAX);
}

static void test_size_fractions(void **state)
{
    const struct value_rule memory = {.step = 2 * MIB};
    (void)state;
    accepts(value_parse_size, NULL, "1.5T", 1536 * GIB);
    accepts(value_parse_size, NULL, "1,5T", 1536 * GIB);
    accepts(value_parse_size, NULL, ".5K", 512);
    accepts(value_parse_size, NULL, "1.125G", 1152 * MIB);
    accepts(value_parse_size, NULL, "1.1K", 1127);
    accepts(value_parse_size, NULL, "1.1M", 1127 * KIB);
    accepts(value_parse_size, NULL, "1.1G", 1127 * MIB);
    accepts(value_parse_size, NULL, "1.1T", 1153434 * MIB);
    accepts(value_parse_size, &memory, "1.1G", 1128 * MIB);
    refuses(value_parse_size, &memory, "1127M", "must be a multiple of 2 MiB");
}

static void test_wrong_sizes(void **state)
{
    static const char *const rows[][2] = {
        {"", "expected a number"},
        {"G", "expected a number"},
        {",5G", "expected a number"},
        {"-1G", "negative"},
        {"+1G", "relative"},
        {"4XB", "unknown unit 'XB'"},
        {"4Gbit", "unknown unit 'Gbit'"},
        {"0x10", "unknown unit 'x'"},
        {"1e3", "unexpected '3'"},
        {"4G.raw", "unexpected '.raw'"},
        {"1 024M", "unexpected '024M'"},
        {"1.024.000K", "unexpected '.000K'"},
        {"50%", "unexpected '%'"},
        {"4,096 MB", "ambiguous"},
        {"1.5", "needs a unit"},
        {"4.096", "needs a unit"},
        {"1.0000000000000000001G", "decimal places"},
        {"16E", "too large"},
        {"15.99999999999999999E", "too large"},
        {"18446744073709551616", "too large"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        refuses(value_parse_size, NULL, rows[i][0], rows[i][1]);
}

static void test_rule(void **state)
{
    const struct value_rule rule = {.name = "limit",
                                    .example = "4G",
                                    .bare_unit = MIB,
                                    .min = 64 * MIB,
                                    .max = TIB,
                                    .allows_zero = true};
    (void)state;
    accepts(value_parse_size, &rule, "64", 64 * MIB);
    accepts(value_parse_size, &rule, "1T", TIB);
    accepts(value_parse_size, &rule, "0", 0);
    refuses(value_parse_size, &rule, "63",
            "invalid limit '63': must be 0 or between 64 MiB and 1 TiB (example: 4G)");
    refuses(value_parse_size, &rule, "1025G", "between");
    refuses(value_parse_size, &(struct value_rule){.min = 1}, "0", "must be at least 1 B");
    refuses(value_parse_size, &(struct value_rule){.max = KIB}, "1025", "must be at most 1 KiB");
}

static void test_long_value_keeps_the_example(void **state)
{
    char string[5000] = "1";
    uint64_t bytes;
    TEXT(why, VALUE_WHY_BYTES);
    (void)state;
    memset(string + 1, 'x', sizeof(string) - 2);
    assert_false(value_parse_size(string, NULL, &bytes, &why));
    assert_non_null(strstr(why.bytes, "x...' (example: 10G)"));
}

static bool grow_ten_gib(const char *string, const struct value_rule *rule, uint64_t *bytes,
                         struct text *why)
{
    return value_parse_new_size(string, rule, 10 * GIB, bytes, why);
}

static void test_new_size(void **state)
{
    (void)state;
    accepts(grow_ten_gib, NULL, "20G", 20 * GIB);
    accepts(grow_ten_gib, NULL, "+20G", 30 * GIB);
    accepts(grow_ten_gib, NULL, " + 0.5 gb", 10 * GIB + 512 * MIB);
    accepts(grow_ten_gib, &(struct value_rule){.min = 10 * GIB}, "+1G", 11 * GIB);
    refuses(grow_ten_gib, &(struct value_rule){.max = 10 * GIB}, "+1", "at most 10 GiB");
    refuses(grow_ten_gib, NULL, "-1G", "negative (example: 80G or +10G)");
    refuses(grow_ten_gib, NULL, "++1G", "expected a number");
    refuses(grow_ten_gib, NULL, "+18446744073709551615", "too large");
}

static void test_rates(void **state)
{
    static const char *const hundred_mib[] = {"104857600", "100M",   "100MiB",  "100 MB/s",
                                              "100mb/s",   "100M/s", "100MBps", "100 MiB/sec"};
    (void)state;
    for (size_t i = 0; i < sizeof(hundred_mib) / sizeof(hundred_mib[0]); i++)
        accepts(value_parse_rate, NULL, hundred_mib[i], 100 * MIB);
    accepts(value_parse_rate, &(struct value_rule){.bare_unit = MIB}, "5", 5 * MIB);
    accepts(value_parse_rate, NULL, "1Gbit", 125000000);
    accepts(value_parse_rate, NULL, "2.5 Gbps", 312500000);
    accepts(value_parse_rate, NULL, "8 Mbit/s", 1000000);
    refuses(value_parse_rate, NULL, "100Mb/s", "write MB/s or Mbit/s");
    refuses(value_parse_rate, NULL, "10Gb", "ambiguous");
    refuses(value_parse_rate, NULL, "1G/h", "unknown unit 'G/h'");
    refuses(value_parse_rate, &(struct value_rule){.min = MIB}, "1K", "at least 1 MiB/s");
}

static void test_durations(void **state)
{
    static const char *const ninety_minutes[] = {
        "5400", "+5400", "5400s", "5400 S", "5400000ms", "90m",      "90 min",  "90 Minutes",
        "1.5h", "1,5 h", "1h30m", "1H30M",  "1h 30min",  "01:30:00", "1:30:00", "0.0625d"};
    const struct value_rule downtime = {.bare_unit = 1};
    (void)state;
    for (size_t i = 0; i < sizeof(ninety_minutes) / sizeof(ninety_minutes[0]); i++)
        accepts(value_parse_duration, NULL, ninety_minutes[i], 5400000);
    accepts(value_parse_duration, NULL, "0", 0);
    accepts(value_parse_duration, NULL, "0.25", 250);
    accepts(value_parse_duration, NULL, "2w", 14 * 86400000);
    accepts(value_parse_duration, NULL, "7 days", 7 * 86400000);
    accepts(value_parse_duration, &downtime, "20", 20);
    accepts(value_parse_duration, &downtime, "0.3s", 300);
}

static void test_wrong_durations(void **state)
{
    static const char *const rows[][2] = {
        {"", "expected a number"},
        {"-5", "negative"},
        {"5M", "ambiguous"},
        {"1:30", "ambiguous"},
        {"1:60:00", "below 60"},
        {"1:00:00:00", "unexpected ':00'"},
        {"1h30", "needs a unit"},
        {"1 30", "unexpected '30'"},
        {"30m1h", "larger to smaller"},
        {"1s1s", "larger to smaller"},
        {"1y", "unknown unit 'y'"},
        {"0.5ms", "multiple of 1 ms"},
        {"1,500s", "ambiguous"},
        {"99999999999999w", "too large"},
    };
    const struct value_rule seconds = {.min = 1000, .max = 3600000, .step = 1000};
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        refuses(value_parse_duration, NULL, rows[i][0], rows[i][1]);
    refuses(value_parse_duration, &seconds, "2h", "between 1 s and 1 h");
    refuses(value_parse_duration, &seconds, "1500ms", "multiple of 1 s");
}

static void test_numbers(void **state)
{
    const struct value_rule vcpus = {.min = 1, .max = 64};
    (void)state;
    accepts(value_parse_number, &vcpus, "64", 64);
    accepts(value_parse_number, &vcpus, " +08 ", 8);
    refuses(value_parse_number, &vcpus, "0", "between 1 and 64");
    refuses(value_parse_number, &vcpus, "65", "between 1 and 64");
    refuses(value_parse_number, &vcpus, "1.000", "whole number");
    refuses(value_parse_number, &vcpus, "4x", "unexpected 'x'");
    refuses(value_parse_number, &vcpus, "-1", "negative");
}

static bool mac_as_number(const char *string, const struct value_rule *rule, uint64_t *number,
                          struct text *why)
{
    uint8_t mac[VALUE_MAC_BYTES];
    (void)rule;
    if (!value_parse_mac(string, mac, why))
        return false;
    *number = 0;
    for (size_t i = 0; i < sizeof(mac); i++)
        *number = *number << 8 | mac[i];
    return true;
}

static void test_mac_addresses(void **state)
{
    static const char *const right[] = {
        "02:0b:34:56:78:9a", "02:0B:34:56:78:9A", "2:b:34:56:78:9a",      "02-0B-34-56-78-9A",
        "02.0b.34.56.78.9a", "02 0b 34 56 78 9a", "020b.3456.789a",       "020b-3456-789a",
        "020b34-56789a",     "020B3456789A",      " 02: 0b:34:56:78:9a\n"};
    static const char *const wrong[] = {"",
                                        "zz",
                                        "02:0b:34:56:78",
                                        "02:0b:34:56:78:9a:bc",
                                        "02:0b-34:56:78:9a",
                                        "02:0b:34:56:78:9g",
                                        "02:0b:34:56:78:9a:",
                                        "002:0b:34:56:78:9a",
                                        "02::34:56:78:9a",
                                        "20b3456789a",
                                        "020b3456789a0",
                                        "20b.3456.789a"};
    (void)state;
    for (size_t i = 0; i < sizeof(right) / sizeof(right[0]); i++)
        accepts(mac_as_number, NULL, right[i], 0x020b3456789a);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        refuses(mac_as_number, NULL, wrong[i], "six hexadecimal bytes");
    refuses(mac_as_number, NULL, "01:00:5e:00:00:01", "multicast");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_size_spellings),
        cmocka_unit_test(test_size_fractions),
        cmocka_unit_test(test_wrong_sizes),
        cmocka_unit_test(test_rule),
        cmocka_unit_test(test_long_value_keeps_the_example),
        cmocka_unit_test(test_new_size),
        cmocka_unit_test(test_rates),
        cmocka_unit_test(test_durations),
        cmocka_unit_test(test_wrong_durations),
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_mac_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
