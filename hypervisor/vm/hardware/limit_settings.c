// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/limit_settings.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "base/cli/value.h"
#include "base/text.h"

enum { PERCENT = 100, CPU_PERCENT_MIN = 5, CPU_PERCENT_MAX = 64 * PERCENT };
enum { BYTES_PER_MBIT = 125000, DISK_RATE_MIN = 1 << 20 };
#define RATE_MAX (UINT64_C(100) << 30)

// Hundredths of a decimal number, and `rest` is what follows it. UINT64_MAX: there is none.
static uint64_t read_hundredths(const char *text, const char **rest)
{
    uint64_t number = 0;
    const char *at = text;
    for (; isdigit((unsigned char)*at) && number <= UINT32_MAX; at++)
        number = number * 10 + (uint64_t)(*at - '0') * PERCENT;
    if ((*at == '.' || *at == ',') && isdigit((unsigned char)at[1])) {
        at++;
        for (uint64_t weight = PERCENT / 10; weight > 0 && isdigit((unsigned char)*at);
             weight /= 10)
            number += (uint64_t)(*at++ - '0') * weight;
    }
    *rest = at + strspn(at, " ");
    return at != text ? number : UINT64_MAX;
}

bool limit_parse_cpu(struct hardware *hardware, const char *value, struct text *why)
{
    const char *unit = "";
    uint64_t percent = strcasecmp(value, "none") == 0 ? 0 : read_hundredths(value, &unit);
    if (strcmp(unit, "%") == 0 && percent % PERCENT == 0)
        percent /= PERCENT;
    else if (*unit != '\0' && strcasecmp(unit, "CPU") != 0 && strcasecmp(unit, "CPUs") != 0)
        percent = UINT64_MAX;
    if (percent != 0 && (percent < CPU_PERCENT_MIN || percent > CPU_PERCENT_MAX)) {
        text_add(why, "use 0.05 to 64 CPUs, such as 1.5 or 150%%, or none");
        return false;
    }
    hardware->limits.cpu_percent = (unsigned)percent;
    return true;
}

void limit_format_cpu(const struct hardware *hardware, struct text *value)
{
    unsigned percent = hardware->limits.cpu_percent;
    if (percent != 0)
        text_add(value, "%g", (double)percent / PERCENT);
}

static bool parse_rate(const char *value, uint64_t min, uint64_t *bytes_per_s)
{
    const struct value_rule rule = {.min = min, .max = RATE_MAX, .allows_zero = true};
    return value_parse_rate(strcasecmp(value, "none") == 0 ? "0" : value, &rule, bytes_per_s, NULL);
}

// Exactly, because vm.json stores this text.
static void format_rate(uint64_t bytes_per_s, struct text *value)
{
    enum { KIB = 1 << 10, MIB = 1 << 20 };
    if (bytes_per_s == 0)
        return;
    if (bytes_per_s % MIB == 0)
        text_add(value, "%" PRIu64 " MiB/s", bytes_per_s / MIB);
    else if (bytes_per_s % BYTES_PER_MBIT == 0)
        text_add(value, "%" PRIu64 " Mbit/s", bytes_per_s / BYTES_PER_MBIT);
    else if (bytes_per_s % KIB == 0)
        text_add(value, "%" PRIu64 " KiB/s", bytes_per_s / KIB);
    else
        text_add(value, "%" PRIu64, bytes_per_s);
}

bool limit_parse_disk_rate(struct hardware *hardware, const char *value, struct text *why)
{
    bool is_valid = parse_rate(value, DISK_RATE_MIN, &hardware->limits.disk_bytes_per_s);
    if (!is_valid)
        text_add(why, "use 1M to 100G bytes per second, such as 200M, or none");
    return is_valid;
}

void limit_format_disk_rate(const struct hardware *hardware, struct text *value)
{
    format_rate(hardware->limits.disk_bytes_per_s, value);
}

bool limit_parse_nic_rate(struct hardware *hardware, const char *value, struct text *why)
{
    bool is_valid = parse_rate(value, BYTES_PER_MBIT, &hardware->limits.nic_bytes_per_s);
    if (!is_valid)
        text_add(why, "use 1Mbit to 100G, such as 100Mbit, or 10M for bytes per second, or none");
    return is_valid;
}

void limit_format_nic_rate(const struct hardware *hardware, struct text *value)
{
    format_rate(hardware->limits.nic_bytes_per_s, value);
}
