// SPDX-License-Identifier: Apache-2.0
// What a host tells the others about one period of its I/O, and the message that carries it. Pure.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/endian.h"

struct share_report {
    double requests_per_s; // completed
    double depth;          // mean number of requests at the LUN
    double peak_rate;      // cost per second and share, of the disk where that is highest
    double level;          // share_control.h; 0: none
    bool is_delayed;       // a request had to wait for its turn
};

enum { SHARE_REPORT_VERSION = 1, SHARE_REPORT_DELAYED = 1 << 0 };

// Numbers are fixed-point, with 24 bits of fraction. A later release may append members and define
// flags without changing the version.
struct share_report_wire {
    le32_t version;        // 0
    le32_t flags;          // 4
    le64_t requests_per_s; // 8
    le64_t depth;          // 16
    le64_t peak_rate;      // 24
    le64_t level;          // 32
};
_Static_assert(sizeof(struct share_report_wire) == 40, "share report");

struct share_report_wire share_report_encode(const struct share_report *report);
// False if the message is too short or of another version.
bool share_report_decode(const void *bytes, size_t length, struct share_report *report);
