// SPDX-License-Identifier: Apache-2.0
// The events of one or more mounts as a client reads them: each once, in the history's order.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json_object;
struct text;
struct tool_target;

struct event_source {
    char *mount;
    char socket[128];
    uint64_t session, cursor;
    bool is_current; // the last read included what other nodes have stored
};

// Empty when zeroed.
struct event_feed {
    struct event_source *sources;
    size_t source_count;
    struct json_object *seen; // its keys are the ids of the events that were returned
    size_t seen_kept;         // their number after those of dropped events were last forgotten
};

// Does nothing for a mount that the feed has.
void event_feed_add(struct event_feed *feed, const struct tool_target *target);
// A new array of the events that no earlier call has returned, oldest first. A source that fails
// is tried again by the next call, and adds a line to `why`.
struct json_object *event_feed_read(struct event_feed *feed, struct text *why);
void event_feed_deinit(struct event_feed *feed);
