// SPDX-License-Identifier: Apache-2.0
// Hosts with disks on one modelled LUN, in simulated time. The controller, the pacing and the
// messages are the product's; guests keep a fixed number of requests outstanding.
#pragma once

#include "fs/export/shares/share_control.h"

enum { MODEL_DISKS_MAX = 192, MODEL_QUEUES_MAX = 4, MODEL_EVENTS_MAX = 16384 };

struct model_queue {
    struct share_meter meter;
    unsigned outstanding;
    bool is_resting;
    uint64_t completed;
};

struct model_disk {
    unsigned host;
    unsigned depth; // of each queue; 0: idle
    unsigned queue_count;
    uint64_t bytes;
    struct share_disk share;
    struct share_pace pace;
    struct model_queue queues[MODEL_QUEUES_MAX];
    double rate; // requests a second in the last model_run
};

struct model_host {
    struct share_control control;
    bool is_dead;
    bool is_old;      // has no controller
    uint64_t path_ns; // added to the latency of its requests
};

struct model_event {
    uint64_t at_ns, started_ns;
    enum { MODEL_TICK, MODEL_WAKE, MODEL_COMPLETE } kind;
    unsigned index, queue; // of the host or the disk
};

struct model {
    // The LUN serves requests in order. Each takes a random time around that of its cost.
    double requests_per_s; // of SHARE_REQUEST_COST
    unsigned lost_reports_percent;
    unsigned host_count, disk_count;
    struct model_host hosts[SHARE_HOSTS_MAX];
    struct model_disk disks[MODEL_DISKS_MAX];

    // Of the last model_run:
    double utilization, latency_ms;
    uint64_t reports, delayed;

    uint64_t now_ns, busy_until_ns, random;
    uint64_t served_ns, latency_sum_ns;
    unsigned event_count;
    struct model_event events[MODEL_EVENTS_MAX]; // a heap
};

// Released with free.
struct model *model_new(unsigned host_count, double requests_per_s, uint64_t threshold_ms);
// With one queue and requests of 4 KiB.
struct model_disk *model_add_disk(struct model *model, unsigned host, uint64_t shares,
                                  unsigned depth);
void model_run(struct model *model, double seconds);
