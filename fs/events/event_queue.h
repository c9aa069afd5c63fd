// SPDX-License-Identifier: Apache-2.0
// The events of this node that are not on the LUN yet, oldest first. A file in /run mirrors them,
// so that those of a worker that is fenced or killed are stored by the next one.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/event_block.h"

enum {
    EVENT_QUEUE_MAX = 2048,
    EVENT_QUEUE_INFO_MAX = 1536, // the rest is kept for warnings and errors
    EVENT_QUEUE_CLASS_MAX = 512, // of one kind and level
};

struct queued_event {
    struct event_record record; // its texts point into `bytes`
    uint32_t class;
    uint64_t change;    // its number among the changes of the history
    uint64_t queued_ns; // 0: an earlier worker queued it
    size_t length;
    uint8_t bytes[];
};

// The members are for reading, but for `record.order` of an event.
struct event_queue {
    struct queued_event *events[EVENT_QUEUE_MAX];
    uint32_t count;
    uint32_t seed;
    uint64_t *change_count;
    char path[128]; // empty: there is no file
};

// Loads what the file has. `path` may be NULL. `*change_count` numbers the events that are added.
void event_queue_init(struct event_queue *queue, const char *path, uint32_t seed,
                      uint64_t *change_count);
// Leaves the file as it is.
void event_queue_deinit(struct event_queue *queue);
// Copies the record. False if a limit is reached.
bool event_queue_add(struct event_queue *queue, const struct event_record *record, uint64_t now_ns);
void event_queue_remove(struct event_queue *queue, uint32_t first, uint32_t count);
// After removals: rewrites the file, or deletes it if the queue is empty.
void event_queue_save(const struct event_queue *queue);
