// SPDX-License-Identifier: Apache-2.0
#include "fs/export/shares/share_report.h"

#include <string.h>

static const double one = 1 << 24, fixed_max = 0x1p63;

static le64_t encode_number(double number)
{
    double fixed = number * one;
    return le64_make((uint64_t)(fixed < fixed_max ? fixed : fixed_max));
}

static double decode_number(le64_t fixed)
{
    return (double)le64_get(fixed) / one;
}

struct share_report_wire share_report_encode(const struct share_report *report)
{
    return (struct share_report_wire){
        .version = le32_make(SHARE_REPORT_VERSION),
        .flags = le32_make(report->is_delayed ? SHARE_REPORT_DELAYED : 0),
        .requests_per_s = encode_number(report->requests_per_s),
        .depth = encode_number(report->depth),
        .peak_rate = encode_number(report->peak_rate),
        .level = encode_number(report->level),
    };
}

bool share_report_decode(const void *bytes, size_t length, struct share_report *report)
{
    struct share_report_wire wire;
    if (length < sizeof(wire))
        return false;
    memcpy(&wire, bytes, sizeof(wire));
    if (le32_get(wire.version) != SHARE_REPORT_VERSION)
        return false;
    *report = (struct share_report){
        .requests_per_s = decode_number(wire.requests_per_s),
        .depth = decode_number(wire.depth),
        .peak_rate = decode_number(wire.peak_rate),
        .level = decode_number(wire.level),
        .is_delayed = (le32_get(wire.flags) & SHARE_REPORT_DELAYED) != 0,
    };
    return true;
}
