// SPDX-License-Identifier: Apache-2.0
// The control verbs of the event history (docs/reference/control-protocol.md).
//
//   event-post  {kind, message, [level, vm, user, origin, id, time_ms]}. Never waits.
//   events      {[session, cursor, refresh]} -> {events, session, cursor, more, current, unsaved}
//
// `events` returns a page of the events that have come into this node's view since `cursor`, or
// since the beginning if `session` is not this worker's. They are not sorted, and may repeat. With
// `refresh` it first reads the LUN; `current` says whether that succeeded in time.
#pragma once

struct event_history;
struct json_object;
struct status_source;
struct volume;

int status_events(struct status_source *source, struct json_object *arguments,
                  struct json_object *result, const char **why);
int status_event_post(struct status_source *source, struct json_object *arguments,
                      struct json_object *result, const char **why);
// Takes the events that were left in the file EVENT_POSTED_SUFFIX. Both verbs do this too.
void status_events_collect(struct event_history *history, const struct volume *volume);
