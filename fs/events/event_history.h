// SPDX-License-Identifier: Apache-2.0
// A mount's event history: takes events without waiting, stores them in the background when the
// node may write, and lists them together with those of the other nodes. It does no I/O while
// there is nothing to store and no reader. On the metadata thread.
//
// The order of an event is its time in microseconds, raised above every order that its node has
// seen. Where clocks agree that is the order of time. Where they do not, an event still follows
// those that were stored before it happened.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/event_block.h"

struct block_device;
struct event_history;
struct volume;

// `device` is the volume's LUN behind its lease check. `queue_path` is the file of
// fs/events/event_queue.h; NULL: this mount never writes. Does no I/O on the LUN. Never NULL.
struct event_history *event_history_new(struct volume *volume, struct block_device *device,
                                        const char *queue_path);
// Once the volume has started, so that its slot is this node's. `node_name` NULL: the host name.
void event_history_start(struct event_history *history, const char *node_name);
// Before the volume stops. Stores what can be stored now; later events are left for the next mount
// on this host. Waits.
void event_history_stop(struct event_history *history);
void event_history_free(struct event_history *history);

// Sets the record's node and order, and its id and time if they are 0. An event that does not fit
// into the queue is counted, and reported in an event of its own.
void event_history_add(struct event_history *history, const struct event_record *record);

// Reads what other nodes have stored. False if that was not possible within `patience_ns`. Waits.
bool event_history_refresh(struct event_history *history, uint64_t patience_ns);
// Emits about `count_max` records that have come into this node's view since `*cursor` (0: all), in
// no order and perhaps more than once, and advances the cursor. True if there are more.
bool event_history_list(const struct event_history *history, uint64_t *cursor, uint32_t count_max,
                        void (*emit)(void *context, const struct event_record *record),
                        void *context);
// Cursors are valid only with the same value.
uint64_t event_history_session(const struct event_history *history);
// The number of events that only this node can see so far.
uint32_t event_history_unsaved_count(const struct event_history *history);
