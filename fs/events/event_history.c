// SPDX-License-Identifier: Apache-2.0
#include "fs/events/event_history.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/events/event_queue.h"
#include "fs/events/event_store.h"
#include "fs/locks/freeze.h"
#include "fs/protocol/event_post.h"
#include "fs/volume/volume.h"

#define MS ((uint64_t)1000 * 1000)

static const uint64_t round_gap_ns = 50 * MS;     // limits the I/O of a flood
static const uint64_t held_poll_ns = 200 * MS;    // while the node may not write
static const uint64_t error_pause_ns = 2000 * MS; // after an I/O error
static const uint64_t reader_poll_ns = 2 * MS;
static const uint64_t prompt_ns = 2000 * MS; // an event that is stored later keeps its order

enum { BATCH_MAX = 128 }; // more than a block holds

struct event_history {
    struct environment_timer timer; // first
    struct volume *volume;
    struct event_store *store;
    struct event_queue queue;
    char node_name[FORMAT_NODE_NAME_BYTES];
    uint64_t session, change_count;
    uint64_t order_last;    // of the events that were added
    uint64_t dropped_count; // not reported yet
    uint64_t reads_wanted, reads_tried, reads_done;
    uint64_t write_at_ns;
    bool is_writable, is_running, is_stopping;
    bool may_hold_stored; // the queue may have events that are on the LUN already
    struct wait_queue moved;
};

static uint64_t now_ns(const struct event_history *history)
{
    return environment_boot_ns(history->volume->environment);
}

static uint64_t wall_us(const struct event_history *history)
{
    int64_t ns = environment_wall_ns(history->volume->environment);
    return ns > 0 ? (uint64_t)ns / 1000 : 0;
}

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void wake(struct event_history *history)
{
    wait_queue_wake_all(history->volume->scheduler, &history->moved);
}

static void timer_fired(struct environment_timer *timer)
{
    wake((struct event_history *)timer);
}

// --- adding ----------------------------------------------------------------------------------

void event_history_add(struct event_history *history, const struct event_record *record)
{
    struct event_record event = *record;
    uint64_t time_us = event.time_ms != 0 ? event.time_ms * 1000 : wall_us(history);
    uint64_t seen = later(history->order_last, event_store_order_max(history->store));
    if (event.id == 0)
        event.id = environment_random_u64(history->volume->environment);
    event.time_ms = time_us / 1000;
    event.order = history->order_last = later(time_us, seen + 1);
    event.texts[EVENT_TEXT_NODE] = NULL; // the cluster's name for it may not be known yet
    history->dropped_count += !event_queue_add(&history->queue, &event, now_ns(history));
    wake(history);
}

static void report_dropped(struct event_history *history)
{
    unsigned long long count = history->dropped_count;
    TEXT(message, 128);
    if (count == 0)
        return;
    text_add(&message, "dropped %llu event%s: too many were waiting to be stored", count,
             plural_s(count));
    history->dropped_count = 0;
    event_history_add(
        history,
        &(struct event_record){
            .level = EVENT_WARNING,
            .texts = {[EVENT_TEXT_KIND] = "events.dropped", [EVENT_TEXT_MESSAGE] = message.bytes},
        });
}

static struct event_record record_of(const struct event_history *history, uint32_t index)
{
    struct event_record record = history->queue.events[index]->record;
    record.texts[EVENT_TEXT_NODE] = history->node_name;
    return record;
}

// --- storing ---------------------------------------------------------------------------------

static bool may_write(const struct event_history *history)
{
    const struct volume *volume = history->volume;
    return history->is_writable && volume_check_gate(volume) == 0 &&
           !freeze_is_under_way(volume->freeze);
}

static void forget_stored(struct event_history *history)
{
    struct event_queue *queue = &history->queue;
    struct event_cursor cursor;
    struct event_record record;
    uint64_t change = 0;
    while ((change = event_store_next_change(history->store, change, &cursor)) != 0) {
        while (event_block_next(&cursor, &record) > 0) {
            for (uint32_t i = queue->count; i-- > 0;) {
                if (queue->events[i]->record.id == record.id)
                    event_queue_remove(queue, i, 1);
            }
        }
        coroutine_pause(history->volume->scheduler);
    }
    history->may_hold_stored = false;
}

// An order in this node's future shows that another node's clock is ahead. The events that have
// just happened here must still follow what that node has stored.
static void order_after_others(struct event_history *history)
{
    uint64_t order = event_store_order_max(history->store);
    if (order <= wall_us(history))
        return;
    for (uint32_t i = 0; i < history->queue.count; i++) {
        struct queued_event *event = history->queue.events[i];
        if (event->queued_ns != 0 && event->queued_ns + prompt_ns > now_ns(history))
            order = event->record.order = later(event->record.order, order + 1);
    }
    history->order_last = later(history->order_last, order);
}

static int store_block(struct event_history *history)
{
    struct event_record records[BATCH_MAX];
    uint32_t count = history->queue.count < BATCH_MAX ? history->queue.count : BATCH_MAX;
    for (uint32_t i = 0; i < count; i++)
        records[i] = record_of(history, i);
    int stored = event_store_append(history->store, history->volume->slot,
                                    history->volume->member_slots, records, count);
    if (stored > 0)
        event_queue_remove(&history->queue, 0, (uint32_t)stored);
    return stored;
}

static void store_queue(struct event_history *history)
{
    int result = event_store_refresh(history->store);
    if (result == 0 && history->may_hold_stored)
        forget_stored(history);
    if (result == 0)
        order_after_others(history);
    // Only what is queued now, so that readers get their turn during a flood.
    for (int left = (int)history->queue.count; result >= 0 && left > 0 && may_write(history);) {
        result = store_block(history);
        left -= result;
    }
    event_queue_save(&history->queue);
    history->may_hold_stored = result < 0;
    history->write_at_ns = now_ns(history) + (result < 0 ? error_pause_ns : round_gap_ns);
    if (result >= 0)
        report_dropped(history);
}

static void serve_readers(struct event_history *history)
{
    uint64_t wanted = history->reads_wanted;
    if (volume_check_gate(history->volume) == 0 && event_store_refresh(history->store) == 0)
        history->reads_done = wanted;
    history->reads_tried = wanted;
}

static void wait_for_work(struct event_history *history)
{
    struct volume *volume = history->volume;
    if (history->queue.count > 0 && history->is_writable && volume_check(volume) == 0)
        environment_timer_arm(volume->environment, &history->timer,
                              may_write(history) ? history->write_at_ns
                                                 : now_ns(history) + held_poll_ns);
    wait_queue_wait(volume->scheduler, &history->moved);
    environment_timer_disarm(volume->environment, &history->timer);
}

static void run(void *argument)
{
    struct event_history *history = argument;
    while (!history->is_stopping) {
        if (history->reads_tried < history->reads_wanted)
            serve_readers(history);
        if (history->queue.count > 0 && may_write(history) &&
            now_ns(history) >= history->write_at_ns)
            store_queue(history);
        else if (history->reads_tried == history->reads_wanted && !history->is_stopping)
            wait_for_work(history);
    }
    report_dropped(history);
    if (history->queue.count > 0 && may_write(history))
        store_queue(history);
    history->is_running = false;
    wake(history);
}

// --- reading ---------------------------------------------------------------------------------

bool event_history_refresh(struct event_history *history, uint64_t patience_ns)
{
    uint64_t wanted = ++history->reads_wanted, deadline_ns = now_ns(history) + patience_ns;
    wake(history);
    while (history->is_running && history->reads_tried < wanted && now_ns(history) < deadline_ns &&
           volume_check_gate(history->volume) == 0)
        environment_sleep(history->volume->environment, reader_poll_ns);
    return history->reads_done >= wanted;
}

bool event_history_list(const struct event_history *history, uint64_t *cursor, uint32_t count_max,
                        void (*emit)(void *context, const struct event_record *record),
                        void *context)
{
    const struct event_queue *queue = &history->queue;
    struct event_cursor block;
    struct event_record record;
    uint32_t queued = 0;
    while (queued < queue->count && queue->events[queued]->change <= *cursor)
        queued++;
    for (uint32_t count = 0; count < count_max;) {
        uint64_t change = event_store_next_change(history->store, *cursor, &block);
        if (queued < queue->count && (change == 0 || queue->events[queued]->change < change)) {
            *cursor = queue->events[queued]->change;
            record = record_of(history, queued++);
            emit(context, &record);
            count++;
            continue;
        }
        if (change == 0)
            return false;
        *cursor = change;
        for (; event_block_next(&block, &record) > 0; count++)
            emit(context, &record);
    }
    return true;
}

uint64_t event_history_session(const struct event_history *history)
{
    return history->session;
}

uint32_t event_history_unsaved_count(const struct event_history *history)
{
    return history->queue.count;
}

// --- start and end ---------------------------------------------------------------------------

struct event_history *event_history_new(struct volume *volume, struct block_device *device,
                                        const char *queue_path)
{
    struct event_history *history = memory_new(sizeof(*history));
    history->timer.fire = timer_fired;
    history->volume = volume;
    history->session = environment_random_u64(volume->environment);
    history->is_writable = queue_path != NULL;
    history->may_hold_stored = true;
    history->store = event_store_new(&(struct event_store_config){
        volume->environment, device, &volume->geometry, &history->change_count});
    event_queue_init(&history->queue, queue_path, event_volume_seed(&volume->geometry),
                     &history->change_count);
    for (uint32_t i = 0; i < history->queue.count; i++)
        history->order_last = later(history->order_last, history->queue.events[i]->record.order);
    gethostname(history->node_name, sizeof(history->node_name) - 1);
    wait_queue_init(&history->moved);
    return history;
}

void event_history_start(struct event_history *history, const char *node_name)
{
    CHECK(!history->is_running && !history->is_stopping);
    if (node_name != NULL)
        text_copy(history->node_name, sizeof(history->node_name), node_name);
    history->is_running = true;
    coroutine_start(history->volume->scheduler, "event history", run, history);
}

void event_history_stop(struct event_history *history)
{
    history->is_stopping = true;
    wake(history);
    while (history->is_running)
        wait_queue_wait(history->volume->scheduler, &history->moved);
}

void event_history_free(struct event_history *history)
{
    CHECK(!history->is_running);
    event_queue_deinit(&history->queue);
    event_store_free(history->store);
    free(history);
}
