// SPDX-License-Identifier: Apache-2.0
// Parsers for the values that people type: sizes, rates, durations, numbers and MAC addresses.
// All programs use these, so a spelling means the same everywhere.
//
// Every parser ignores blanks around the value and before its unit. On failure it returns false,
// leaves the result unchanged and appends one sentence to `why`, unless `why` is NULL:
//
//     invalid memory size '4XB': unknown unit 'XB' (example: 4G)
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;

enum {
    VALUE_WHY_BYTES = 400, // a `why` of this size holds any message; a long value is abbreviated
    VALUE_MAC_BYTES = 6,
};

// What one option accepts. Quantities are in the unit of the result: bytes, bytes per second or
// milliseconds. A member that is zero has its default; a NULL rule has all defaults.
struct value_rule {
    const char *name;    // in messages: "memory size" or "--timeout" (default: "size" and so on)
    const char *example; // in messages; must satisfy the rule
    uint64_t bare_unit;  // of a number without a unit (default: one byte; one second)
    uint64_t min, max;   // inclusive (default: no limit)
    uint64_t step;       // the result is a multiple of this (default: 1)
    bool allows_zero;    // 0 is accepted although it is below `min`
};

// "4096", "512 bytes", "4G", "4gb", "4 GiB", "1.5T", "1,5T". K, M, G, T, P and E are powers of 1024
// in every spelling, as in vSphere and QEMU. "1,024M" is refused as ambiguous.
// A fraction is rounded up to the rule's step. Without a step, one that is not a whole number of
// bytes is rounded up to the next smaller unit, at most to a MiB: "1.1G" is 1127 MiB.
bool value_parse_size(const char *string, const struct value_rule *rule, uint64_t *bytes,
                      struct text *why);

// The new size of something that has `current_bytes`: a size, or "+10G" for that much more.
// The rule applies to the result.
bool value_parse_new_size(const char *string, const struct value_rule *rule, uint64_t current_bytes,
                          uint64_t *bytes, struct text *why);

// A size per second: "100M", "100 MB/s". Also bits, in powers of 1000: "1Gbit", "10 Gbps".
// "100Mb/s" is refused as ambiguous.
bool value_parse_rate(const char *string, const struct value_rule *rule, uint64_t *bytes_per_s,
                      struct text *why);

// "30", "500ms", "1.5 s", "2min", "1h30m", "7 days", "2w", "01:30:00". "5M" (minutes or months) and
// "1:30" are refused as ambiguous. Nothing is rounded.
bool value_parse_duration(const char *string, const struct value_rule *rule, uint64_t *ms,
                          struct text *why);

// A whole decimal number without a unit.
bool value_parse_number(const char *string, const struct value_rule *rule, uint64_t *number,
                        struct text *why);

// A unicast address, in either letter case: "02:12:34:56:78:9a", "2:12:34:56:78:9a",
// "02-12-34-56-78-9A", "0212.3456.789a", "0212-3456-789a", "021234-56789a", "02123456789a".
bool value_parse_mac(const char *string, uint8_t mac[VALUE_MAC_BYTES], struct text *why);
