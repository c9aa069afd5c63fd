// SPDX-License-Identifier: Apache-2.0
// Connects a worker to its event history (fs/events/event_history.h): the events in its log, those
// that programs left in /run while no worker ran, and the way to the LUN.
#pragma once

#include <stdbool.h>

struct block_device;
struct cluster;
struct event_history;
struct event_log;
struct log_daemon;
struct volume;
struct worker_events;

// `device` is the LUN without a lease check. Records what `log` gets from now on; `names` adds the
// names of nodes. No other thread may log during this call, or during worker_events_free.
struct worker_events *worker_events_new(struct volume *volume, struct block_device *device,
                                        struct event_log *log, struct log_daemon *names);
struct event_history *worker_events_history(const struct worker_events *events);
// After volume_start. `cluster` is NULL for a local mount.
void worker_events_start(struct worker_events *events, struct cluster *cluster);
// Before volume_stop or volume_abandon. Waits.
void worker_events_stop(struct worker_events *events);
// Before volume_free.
void worker_events_free(struct worker_events *events);
// Whether it has I/O in flight to the LUN.
bool worker_events_is_busy(const struct worker_events *events);
