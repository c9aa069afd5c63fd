// SPDX-License-Identifier: Apache-2.0
// The controller of I/O shares, one for each host. Pure. See docs/internals/exports.md.
//
// As in PARDA (Gulati, Ahmad and Waldspurger, FAST 2009), hosts share their latency measurements
// and each limits its own queue. Here they also share the variable that they control: the *level*,
// which is the cost (share_pace.h) that may be outstanding at the LUN for each share.
//
//   each period:  share_control_measure, for each disk
//                 share_control_step        level = mean of all hosts' levels, moved towards
//                                           level * threshold / latency; a report for the others
//                 share_control_pace, for each disk      rate = shares * level / latency
//
// A disk that uses less than its rate leaves the latency lower, so the level rises for the others.
// No host is special, and reports may be lost: a silent host is forgotten after four periods.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/shares/share_pace.h"
#include "fs/export/shares/share_report.h"

enum {
    SHARE_PERIOD_NS = 250000000,
    SHARE_HOSTS_MAX = 64,
    // Throttling leaves this many requests at the LUN for each host that it delays. Latency that
    // remains is the LUN's own, or comes from I/O that is not controlled.
    SHARE_HOST_DEPTH_MIN = 4,
};

// Zeroed at first.
struct share_disk {
    uint64_t shares;          // not 0; may be changed at any time
    struct share_usage total; // at the last measurement
    struct share_usage last;  // of the last period
    double latency_ratio;     // this disk's latency to that of all, smoothed; 0: not known
};

struct share_peer {
    uint32_t node_id;
    uint64_t heard_ns; // 0: the entry is unused
    struct share_report report;
};

// Zeroed at first, but for `threshold_ns`, which is not 0 and may be changed at any time.
struct share_control {
    uint64_t threshold_ns;
    double level;        // 0: nothing is throttled
    uint64_t latency_ns; // mean of the hosts that report, in the last period; 0: there was no I/O
    unsigned host_count; // that had I/O in it
    struct share_report measured;
    bool was_active;
    struct share_peer peers[SHARE_HOSTS_MAX];
};

// A report of another host has arrived. `now_ns` is not 0.
void share_control_hear(struct share_control *control, uint32_t node_id,
                        const struct share_report *report, uint64_t now_ns);
// `total` is the sum of the disk's meters, and `period_ns` the time since the last step; not 0.
void share_control_measure(struct share_control *control, struct share_disk *disk,
                           const struct share_usage *total, uint64_t period_ns);
// True if `*report` is to be sent to the other hosts. Nothing is sent while all are below the
// threshold.
bool share_control_step(struct share_control *control, uint64_t now_ns,
                        struct share_report *report);
void share_control_pace(const struct share_control *control, struct share_disk *disk,
                        struct share_pace *pace);
