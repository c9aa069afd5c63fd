// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/worker_events.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/event_log.h"
#include "base/memory.h"
#include "base/runtime/environment_event.h"
#include "base/text.h"
#include "fs/cluster/cluster.h"
#include "fs/control/status_events.h"
#include "fs/events/event_history.h"
#include "fs/protocol/event_post.h"
#include "fs/protocol/log_daemon.h"
#include "fs/protocol/run_lock.h"
#include "fs/volume/gated_device.h"
#include "fs/volume/volume.h"

#define QUEUE_SUFFIX ".events"

static const uint64_t repeat_ns = (uint64_t)60 * 1000 * 1000 * 1000;

enum { INBOX_MAX = 256, RECENT_MAX = 64 };

struct logged {
    struct event_log_entry entry; // its message is the one below
    char message[EVENT_MESSAGE_BYTES];
};

struct worker_events {
    struct environment_post post; // first
    struct volume *volume;
    struct block_device *device;
    struct event_history *history;
    struct event_log *log;
    struct log_daemon *names;
    pthread_mutex_t mutex; // of the inbox, through which any thread reaches the metadata thread
    struct logged *inbox[INBOX_MAX];
    uint32_t inbox_count;
    struct {
        uint32_t hash;
        uint64_t until_ns;
    } recent[RECENT_MAX];
};

// --- events from the log ---------------------------------------------------------------------

static void put_in_inbox(void *context, const struct event_log_entry *entry)
{
    struct worker_events *events = context;
    struct logged *logged = memory_new(sizeof(*logged));
    logged->entry = *entry;
    text_copy(logged->message, sizeof(logged->message), entry->message);
    pthread_mutex_lock(&events->mutex);
    // Lines that repeat must leave space for the others.
    bool fits = events->inbox_count < (entry->may_repeat ? INBOX_MAX / 2 : INBOX_MAX);
    if (fits)
        events->inbox[events->inbox_count++] = logged;
    pthread_mutex_unlock(&events->mutex);
    if (!fits)
        free(logged);
    environment_event_post(events->volume->environment, &events->post);
}

static bool is_repetition(struct worker_events *events, const char *message)
{
    uint32_t hash = crc32c(0, message, strlen(message)), oldest = 0;
    uint64_t now_ns = environment_boot_ns(events->volume->environment);
    for (uint32_t i = 0; i < RECENT_MAX; i++) {
        if (events->recent[i].hash == hash && events->recent[i].until_ns > now_ns)
            return true;
        if (events->recent[i].until_ns < events->recent[oldest].until_ns)
            oldest = i;
    }
    events->recent[oldest].hash = hash;
    events->recent[oldest].until_ns = now_ns + repeat_ns;
    return false;
}

static void add_logged(struct worker_events *events, const struct logged *logged)
{
    const struct event_log_entry *entry = &logged->entry;
    TEXT(message, EVENT_MESSAGE_BYTES);
    if (entry->may_repeat && is_repetition(events, logged->message))
        return;
    log_daemon_add_node_names(events->names, logged->message, &message);
    const struct event_record record = {
        .code = (uint16_t)entry->code,
        .level = entry->level == LOG_LEVEL_ERROR     ? EVENT_ERROR
                 : entry->level == LOG_LEVEL_WARNING ? EVENT_WARNING
                                                     : EVENT_INFO,
        .texts = {[EVENT_TEXT_KIND] = entry->kind, [EVENT_TEXT_MESSAGE] = message.bytes},
    };
    event_history_add(events->history, &record);
}

static void empty_inbox(struct environment_post *post)
{
    struct worker_events *events = (struct worker_events *)post;
    struct logged *taken[INBOX_MAX];
    pthread_mutex_lock(&events->mutex);
    uint32_t count = events->inbox_count;
    memcpy(taken, events->inbox, sizeof(taken));
    events->inbox_count = 0;
    pthread_mutex_unlock(&events->mutex);
    for (uint32_t i = 0; i < count; i++) {
        add_logged(events, taken[i]);
        free(taken[i]);
    }
}

// --- start and end ---------------------------------------------------------------------------

struct worker_events *worker_events_new(struct volume *volume, struct block_device *device,
                                        struct event_log *log, struct log_daemon *names)
{
    char path[RUN_PATH_BYTES];
    struct worker_events *events = memory_new(sizeof(*events));
    events->post.function = empty_inbox;
    events->volume = volume;
    events->log = log;
    events->names = names;
    pthread_mutex_init(&events->mutex, NULL);
    // Not the volume's device, which retries: an error here must not count as a stalled LUN.
    events->device = gated_device_new(device, volume->gate, volume->environment, GATED_ORDINARY);
    run_path(volume->geometry.uuid, QUEUE_SUFFIX, path);
    events->history =
        event_history_new(volume, events->device, volume->options.no_recovery ? NULL : path);
    status_events_collect(events->history, volume);
    log->context = events;
    log->record = put_in_inbox;
    return events;
}

struct event_history *worker_events_history(const struct worker_events *events)
{
    return events->history;
}

void worker_events_start(struct worker_events *events, struct cluster *cluster)
{
    status_events_collect(events->history, events->volume); // posted before the socket existed
    event_history_start(events->history, cluster != NULL ? cluster_own_name(cluster) : NULL);
}

void worker_events_stop(struct worker_events *events)
{
    empty_inbox(&events->post);
    event_history_stop(events->history);
}

void worker_events_free(struct worker_events *events)
{
    events->log->record = NULL;
    environment_event_post_cancel(events->volume->environment, &events->post);
    empty_inbox(&events->post);
    event_history_free(events->history);
    block_device_close(events->device);
    pthread_mutex_destroy(&events->mutex);
    free(events);
}

bool worker_events_is_busy(const struct worker_events *events)
{
    return gated_device_in_flight(events->device) > 0;
}
