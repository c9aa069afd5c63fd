// SPDX-License-Identifier: Apache-2.0
// How the daemon's own code records events. All of it has a log, so events travel the same way: an
// event log passes each line on, and also hands events to the history. With any other log, as in
// the tools and the simulators, log_event is log_line. Any thread.
#pragma once

#include <stdbool.h>

#include "base/log.h"

struct event_log_entry {
    const char *kind, *message;
    enum log_level level;
    int code;
    bool may_repeat; // its cause can last, so equal entries are recorded only now and then
};

struct event_log {
    struct log log; // first
    struct log *target;
    // NULL: nothing is recorded. Must not block. Changed only while no other thread logs.
    void (*record)(void *context, const struct event_log_entry *entry);
    void *context;
};

// Errors and warnings that are logged without a kind become "daemon.error" and "daemon.warning".
void event_log_init(struct event_log *log, struct log *target);

// Logs a line and records it as an event of `kind` (docs/reference/metrics.md lists the kinds).
void log_event(struct log *log, enum log_level level, int code, const char *kind,
               const char *format, ...) __attribute__((format(printf, 5, 6)));
// Records an event without a line in the log. Repetitions within a minute are dropped.
void log_event_only(struct log *log, enum log_level level, const char *kind, const char *format,
                    ...) __attribute__((format(printf, 4, 5)));
