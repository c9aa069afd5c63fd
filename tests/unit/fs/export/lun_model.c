// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fs/export/lun_model.h"

#include "base/check.h"
#include "base/memory.h"

enum { TIMER_SLACK_NS = 1000000 }; // an I/O thread sleeps whole milliseconds

static uint64_t random_below(struct model *model, uint64_t limit)
{
    model->random ^= model->random << 13;
    model->random ^= model->random >> 7;
    model->random ^= model->random << 17;
    return model->random % limit;
}

static void push(struct model *model, struct model_event event)
{
    CHECK(model->event_count < MODEL_EVENTS_MAX);
    unsigned i = model->event_count++;
    for (; i > 0 && model->events[(i - 1) / 2].at_ns > event.at_ns; i = (i - 1) / 2)
        model->events[i] = model->events[(i - 1) / 2];
    model->events[i] = event;
}

static struct model_event pop(struct model *model)
{
    struct model_event *events = model->events;
    struct model_event first = events[0], last = events[--model->event_count];
    unsigned i = 0;
    for (unsigned child = 1; child < model->event_count; child = 2 * i + 1) {
        child += child + 1 < model->event_count && events[child + 1].at_ns < events[child].at_ns;
        if (events[child].at_ns >= last.at_ns)
            break;
        events[i] = events[child];
        i = child;
    }
    events[i] = last;
    return first;
}

static uint64_t service_ns(const struct model *model, const struct model_disk *disk)
{
    double cost = (double)(SHARE_REQUEST_COST + disk->bytes) / SHARE_REQUEST_COST;
    return (uint64_t)(1e9 * cost / model->requests_per_s);
}

static void submit(struct model *model, unsigned index, unsigned queue)
{
    struct model_disk *disk = &model->disks[index];
    uint64_t mean_ns = service_ns(model, disk);
    if (model->busy_until_ns < model->now_ns)
        model->busy_until_ns = model->now_ns;
    model->busy_until_ns += mean_ns / 2 + random_below(model, mean_ns);
    disk->queues[queue].outstanding++;
    push(model, (struct model_event){model->busy_until_ns + model->hosts[disk->host].path_ns,
                                     model->now_ns, MODEL_COMPLETE, index, queue});
}

static void serve(struct model *model, unsigned index, unsigned number)
{
    struct model_disk *disk = &model->disks[index];
    struct model_queue *queue = &disk->queues[number];
    while (!queue->is_resting && queue->outstanding < disk->depth &&
           !model->hosts[disk->host].is_dead) {
        uint64_t until_ns = share_pace_admit(&disk->pace, &queue->meter, model->now_ns);
        if (until_ns != 0) {
            queue->is_resting = true;
            model->delayed++;
            push(model,
                 (struct model_event){until_ns + TIMER_SLACK_NS, 0, MODEL_WAKE, index, number});
        } else {
            share_pace_start(&disk->pace, &queue->meter, disk->bytes);
            submit(model, index, number);
        }
    }
}

static void broadcast(struct model *model, unsigned sender, const struct share_report *report)
{
    struct share_report_wire wire = share_report_encode(report);
    struct share_report decoded;
    CHECK(share_report_decode(&wire, sizeof(wire), &decoded));
    model->reports++;
    if (random_below(model, 100) < model->lost_reports_percent)
        return;
    for (unsigned i = 0; i < model->host_count; i++) {
        if (i != sender)
            share_control_hear(&model->hosts[i].control, sender + 1, &decoded, model->now_ns);
    }
}

static void tick(struct model *model, unsigned host)
{
    struct share_control *control = &model->hosts[host].control;
    struct share_report report;
    if (model->hosts[host].is_dead || model->hosts[host].is_old)
        return;
    for (struct model_disk *disk = model->disks; disk < model->disks + model->disk_count; disk++) {
        struct share_usage total = {0};
        if (disk->host != host)
            continue;
        for (unsigned i = 0; i < disk->queue_count; i++)
            share_meter_add(&disk->queues[i].meter, &total);
        share_control_measure(control, &disk->share, &total, SHARE_PERIOD_NS);
    }
    if (share_control_step(control, model->now_ns, &report))
        broadcast(model, host, &report);
    for (struct model_disk *disk = model->disks; disk < model->disks + model->disk_count; disk++) {
        if (disk->host == host)
            share_control_pace(control, &disk->share, &disk->pace);
    }
    push(model, (struct model_event){model->now_ns + SHARE_PERIOD_NS, 0, MODEL_TICK, host, 0});
}

static void handle(struct model *model, const struct model_event *event)
{
    if (event->kind == MODEL_TICK) {
        tick(model, event->index);
        return;
    }
    struct model_disk *disk = &model->disks[event->index];
    struct model_queue *queue = &disk->queues[event->queue];
    if (event->kind == MODEL_WAKE) {
        queue->is_resting = false;
    } else {
        uint64_t latency_ns = model->now_ns - event->started_ns;
        share_pace_complete(&disk->pace, &queue->meter, disk->bytes, latency_ns);
        queue->outstanding--;
        queue->completed++;
        model->latency_sum_ns += latency_ns;
        model->served_ns += service_ns(model, disk);
    }
    serve(model, event->index, event->queue);
}

struct model *model_new(unsigned host_count, double requests_per_s, uint64_t threshold_ms)
{
    struct model *model = memory_new(sizeof(*model));
    model->host_count = host_count;
    model->requests_per_s = requests_per_s;
    model->random = 88172645463325252U;
    model->now_ns = 1000000000;
    for (unsigned i = 0; i < host_count; i++) {
        uint64_t first_ns = model->now_ns + SHARE_PERIOD_NS + random_below(model, SHARE_PERIOD_NS);
        model->hosts[i].control.threshold_ns = threshold_ms * 1000000;
        push(model, (struct model_event){first_ns, 0, MODEL_TICK, i, 0});
    }
    return model;
}

struct model_disk *model_add_disk(struct model *model, unsigned host, uint64_t shares,
                                  unsigned depth)
{
    CHECK(model->disk_count < MODEL_DISKS_MAX);
    struct model_disk *disk = &model->disks[model->disk_count++];
    disk->host = host;
    disk->share.shares = shares;
    disk->depth = depth;
    disk->queue_count = 1;
    disk->bytes = 4096;
    return disk;
}

static void sum_up(struct model *model, double seconds)
{
    uint64_t all = 0;
    for (struct model_disk *disk = model->disks; disk < model->disks + model->disk_count; disk++) {
        uint64_t completed = 0;
        for (unsigned i = 0; i < disk->queue_count; i++)
            completed += disk->queues[i].completed;
        disk->rate = (double)completed / seconds;
        all += completed;
    }
    model->utilization = (double)model->served_ns / 1e9 / seconds;
    model->latency_ms = all > 0 ? (double)model->latency_sum_ns / 1e6 / (double)all : 0;
}

void model_run(struct model *model, double seconds)
{
    uint64_t end_ns = model->now_ns + (uint64_t)(seconds * 1e9);
    model->served_ns = model->latency_sum_ns = model->reports = model->delayed = 0;
    for (unsigned i = 0; i < model->disk_count; i++) {
        for (unsigned j = 0; j < model->disks[i].queue_count; j++) {
            model->disks[i].queues[j].completed = 0;
            serve(model, i, j);
        }
    }
    while (model->event_count > 0 && model->events[0].at_ns <= end_ns) {
        struct model_event event = pop(model);
        model->now_ns = event.at_ns;
        handle(model, &event);
    }
    model->now_ns = end_ns;
    sum_up(model, seconds);
}
