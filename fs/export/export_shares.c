// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_shares.h"

#include <errno.h>
#include <string.h>

#include "fs/export/export_block.h"
#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/export/queue/export_queue.h"
#include "fs/export/shares/share_channel.h"
#include "fs/volume/volume.h"

// Devices and foreign disks are not on the volume's LUN.
static bool is_on_volume(const struct export *export)
{
    return !export_is_device(&export->options) && !export_is_foreign(&export->options);
}

static struct share_pace *pace_of(struct export *export)
{
    return &export->served.disk.pace;
}

static struct share_usage sum_meters(const struct export *export)
{
    struct share_usage total = {0};
    for (unsigned i = 0; i < export_queue_count(export); i++) {
        const struct export_queue *queue = __atomic_load_n(&export->queues[i], __ATOMIC_ACQUIRE);
        if (queue != NULL)
            share_meter_add(export_queue_meter(queue), &total);
    }
    return total;
}

static bool is_controlled(struct export *export)
{
    return share_pace_is_on(pace_of(export)) && export_has_server(export);
}

static void measure(struct exports *exports, uint64_t now_ns)
{
    struct export_shares *shares = &exports->shares;
    struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        if (!is_controlled(export))
            continue;
        struct share_usage total = sum_meters(export);
        export->share.shares = export_shares_of(&export->options);
        share_control_measure(&shares->control, &export->share, &total,
                              now_ns - shares->measured_ns);
    }
    shares->measured_ns = now_ns;
}

static void on_period(struct environment_timer *timer)
{
    struct exports *exports =
        (struct exports *)((char *)timer - offsetof(struct exports, shares.timer));
    struct export_shares *shares = &exports->shares;
    uint64_t now_ns = environment_boot_ns(exports->volume->environment);
    struct share_report report;
    struct export *export;
    if (shares->channel == NULL && exports->config.is_clustered)
        shares->channel = share_channel_open(exports->run_id, exports->config.node_id);
    if (shares->channel != NULL)
        share_channel_receive(shares->channel, &shares->control, now_ns);
    measure(exports, now_ns);
    if (share_control_step(&shares->control, now_ns, &report) && shares->channel != NULL)
        share_channel_send(shares->channel, &report);
    LIST_FOREACH (export, &exports->all, link) {
        if (is_controlled(export))
            share_control_pace(&shares->control, &export->share, pace_of(export));
    }
    environment_timer_arm(exports->volume->environment, timer, now_ns + SHARE_PERIOD_NS);
}

static void start(struct exports *exports)
{
    struct export_shares *shares = &exports->shares;
    struct environment *environment = exports->volume->environment;
    shares->is_running = true;
    shares->measured_ns = environment_boot_ns(environment);
    shares->timer.fire = on_period;
    environment_timer_arm(environment, &shares->timer, shares->measured_ns + SHARE_PERIOD_NS);
}

static void stop(struct exports *exports)
{
    struct export_shares *shares = &exports->shares;
    environment_timer_disarm(exports->volume->environment, &shares->timer);
    if (shares->channel != NULL)
        share_channel_close(shares->channel);
    shares->channel = NULL;
    shares->is_running = false;
    memset(&shares->control, 0, sizeof(shares->control));
}

static void switch_disk(struct export *export, bool is_on)
{
    if (share_pace_is_on(pace_of(export)) == is_on)
        return;
    export->share = (struct share_disk){.total = sum_meters(export)};
    share_pace_set(pace_of(export), 0, 0);
    atomic_store(&pace_of(export)->is_on, is_on);
}

void export_shares_update(struct exports *exports)
{
    struct export_shares *shares = &exports->shares;
    struct export *export;
    bool must_run = false;
    LIST_FOREACH (export, &exports->all, link) {
        bool is_on = shares->threshold_ms != 0 && is_on_volume(export);
        switch_disk(export, is_on);
        if (export->block != NULL)
            export_block_review_routes(export);
        must_run |= is_on;
    }
    if (must_run && !shares->is_running)
        start(exports);
    else if (!must_run && shares->is_running)
        stop(exports);
    shares->control.threshold_ns = shares->threshold_ms * UINT64_C(1000000);
}

void exports_set_io_threshold(struct exports *exports, uint32_t threshold_ms)
{
    if (threshold_ms == exports->shares.threshold_ms)
        return;
    if (threshold_ms != 0)
        log_notice(exports->volume->log, "I/O control is on, with a latency threshold of %u ms",
                   threshold_ms);
    else
        log_notice(exports->volume->log, "I/O control is off");
    exports->shares.threshold_ms = threshold_ms;
    export_shares_update(exports);
}

static int tune(struct export *export, const struct export_tuning *tuning)
{
    struct export_options *options = &export->options;
    if (tuning->give_up_ms != 0)
        export_space_give_up(&export->served.disk.space, tuning->give_up_ms);
    if (tuning->shares != 0)
        options->shares = tuning->shares;
    if (tuning->requests_per_s != EXPORT_LIMIT_KEPT)
        options->requests_per_s = tuning->requests_per_s;
    if (tuning->bytes_per_s != EXPORT_LIMIT_KEPT)
        options->bytes_per_s = tuning->bytes_per_s;
    export_limit_set(&export->served.disk.limit, options->requests_per_s, options->bytes_per_s);
    if (export->block != NULL) // the direct path would pass the limits by
        export_block_review_routes(export);
    return export_state_save(export->exports->run_id, &export->options, &export->claim);
}

int exports_tune(struct exports *exports, uint64_t inode, const char *socket,
                 const struct export_tuning *tuning)
{
    struct export *export;
    int result = -ENOENT;
    LIST_FOREACH (export, &exports->all, link) {
        if (export->options.inode != inode || !export_has_server(export) || export->is_ending ||
            (socket != NULL && strcmp(export->options.path, socket) != 0))
            continue;
        result = tune(export, tuning);
        if (result != 0)
            break;
    }
    return result;
}

void export_shares_status(const struct export *export, struct export_status *status)
{
    const struct share_usage *last = &export->share.last;
    status->is_controlled = share_pace_is_on(&export->served.disk.pace);
    status->is_throttled = last->delayed > 0;
    status->latency_ns = last->completed > 0 ? last->latency_ns / last->completed : 0;
    status->delayed_requests = sum_meters(export).delayed;
}

struct exports_io_control exports_io_control(const struct exports *exports)
{
    const struct share_control *control = &exports->shares.control;
    return (struct exports_io_control){
        .threshold_ms = exports->shares.is_running ? exports->shares.threshold_ms : 0,
        .latency_ns = control->latency_ns,
        .host_count = control->host_count,
        .is_throttling = control->level > 0,
    };
}
