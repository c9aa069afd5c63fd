// SPDX-License-Identifier: Apache-2.0
#include "fs/export/shares/share_control.h"

#include <stddef.h>

enum { REPORT_LIFE_NS = 4 * SHARE_PERIOD_NS };

static const double ns_per_s = 1e9;
// The part of the error that one step corrects. Reports are up to two periods old, and a higher
// gain would overshoot.
static const double gain = 0.4;
static const double error_min = 0.25, error_max = 3;
static const double ratio_gain = 0.25, ratio_max = 16;

// The sum of the current reports.
struct cluster_load {
    double requests_per_s, depth, peak_rate, level_sum;
    unsigned active_count, delayed_count, level_count;
    bool wants_reports;
};

static double clamp(double value, double min, double max)
{
    return value < min ? min : value > max ? max : value;
}

void share_control_hear(struct share_control *control, uint32_t node_id,
                        const struct share_report *report, uint64_t now_ns)
{
    struct share_peer *chosen = &control->peers[0];
    for (size_t i = 0; i < SHARE_HOSTS_MAX; i++) {
        struct share_peer *peer = &control->peers[i];
        if (peer->heard_ns != 0 && peer->node_id == node_id) {
            chosen = peer;
            break;
        }
        if (peer->heard_ns < chosen->heard_ns)
            chosen = peer;
    }
    *chosen = (struct share_peer){.node_id = node_id, .heard_ns = now_ns, .report = *report};
}

void share_control_measure(struct share_control *control, struct share_disk *disk,
                           const struct share_usage *total, uint64_t period_ns)
{
    struct share_report *measured = &control->measured;
    double period_s = (double)period_ns / ns_per_s;
    disk->last = (struct share_usage){
        .cost = total->cost - disk->total.cost,
        .delayed = total->delayed - disk->total.delayed,
        .completed = total->completed - disk->total.completed,
        .latency_ns = total->latency_ns - disk->total.latency_ns,
    };
    disk->total = *total;
    measured->requests_per_s += (double)disk->last.completed / period_s;
    measured->depth += (double)disk->last.latency_ns / (double)period_ns; // Little's law
    measured->is_delayed |= disk->last.delayed > 0;
    double rate = (double)disk->last.cost / period_s / (double)disk->shares;
    if (rate > measured->peak_rate)
        measured->peak_rate = rate;
}

static void add_report(const struct share_control *control, struct cluster_load *load,
                       const struct share_report *report)
{
    load->requests_per_s += report->requests_per_s;
    load->depth += report->depth;
    if (report->peak_rate > load->peak_rate)
        load->peak_rate = report->peak_rate;
    load->level_sum += report->level;
    load->level_count += report->level > 0;
    load->active_count += report->requests_per_s > 0;
    load->delayed_count += report->is_delayed;
    load->wants_reports |=
        report->level > 0 ||
        report->depth * ns_per_s > report->requests_per_s * (double)control->threshold_ns;
}

static struct cluster_load sum_reports(const struct share_control *control, uint64_t now_ns)
{
    struct cluster_load load = {0};
    add_report(control, &load, &control->measured);
    for (size_t i = 0; i < SHARE_HOSTS_MAX; i++) {
        const struct share_peer *peer = &control->peers[i];
        if (peer->heard_ns != 0 && peer->heard_ns + REPORT_LIFE_NS > now_ns)
            add_report(control, &load, &peer->report);
    }
    return load;
}

// By how much the LUN's queue should grow.
static double find_error(const struct share_control *control, const struct cluster_load *load)
{
    unsigned hosts = load->delayed_count > 0 ? load->delayed_count : 1;
    double by_latency = (double)control->threshold_ns / (double)control->latency_ns;
    double by_depth = SHARE_HOST_DEPTH_MIN * hosts / load->depth;
    return clamp(by_latency > by_depth ? by_latency : by_depth, error_min, error_max);
}

static double next_level(const struct share_control *control, const struct cluster_load *load)
{
    if (control->latency_ns == 0)
        return 0;
    double error = find_error(control, load);
    if (error >= 1 && (load->delayed_count == 0 || load->level_count == 0))
        return 0;
    // A level above what the busiest disk uses has no effect, so throttling starts from there.
    double used = load->peak_rate * (double)control->latency_ns / ns_per_s;
    double level = load->level_count > 0 ? load->level_sum / load->level_count : used;
    if (load->delayed_count == 0 && level > used)
        level = used;
    return level * (1 + gain * (error - 1));
}

bool share_control_step(struct share_control *control, uint64_t now_ns, struct share_report *report)
{
    control->measured.level = control->level;
    struct cluster_load load = sum_reports(control, now_ns);
    control->host_count = load.active_count;
    double latency_s = load.requests_per_s > 0 ? load.depth / load.requests_per_s : 0;
    control->latency_ns = (uint64_t)(clamp(latency_s, 0, 3600) * ns_per_s);
    control->level = next_level(control, &load);

    *report = control->measured;
    control->measured = (struct share_report){0};
    bool is_active = report->requests_per_s > 0 || report->peak_rate > 0;
    // A host that has become idle reports once more, to take its load and its level back.
    report->level = is_active ? control->level : 0;
    bool sends = load.wants_reports && (is_active || control->was_active);
    control->was_active = is_active;
    return sends;
}

// Disks differ in latency, by their paths and request sizes. That must not change their rates.
static void update_ratio(const struct share_control *control, struct share_disk *disk)
{
    if (disk->latency_ratio == 0)
        disk->latency_ratio = 1;
    if (disk->last.completed == 0 || control->latency_ns == 0)
        return;
    double latency_ns = (double)disk->last.latency_ns / (double)disk->last.completed;
    double ratio = clamp(latency_ns / (double)control->latency_ns, 1 / ratio_max, ratio_max);
    disk->latency_ratio += ratio_gain * (ratio - disk->latency_ratio);
}

void share_control_pace(const struct share_control *control, struct share_disk *disk,
                        struct share_pace *pace)
{
    update_ratio(control, disk);
    if (control->level == 0) {
        share_pace_set(pace, 0, 0);
        return;
    }
    double latency_ns = (double)control->latency_ns;
    double depth = (double)disk->shares * control->level / SHARE_REQUEST_COST;
    share_pace_set(pace, (uint64_t)clamp(latency_ns / depth, 1, 1000 * ns_per_s),
                   (uint64_t)(latency_ns * disk->latency_ratio));
}
