// SPDX-License-Identifier: Apache-2.0
#include "base/event_log.h"

#include <stddef.h>

#include "base/error.h"
#include "base/text.h"

enum { LINE_BYTES = 1024 };

static void write_line(struct log *log, enum log_level level, int code, const char *line);

static void record(struct log *log, const struct event_log_entry *entry)
{
    struct event_log *events = (struct event_log *)log;
    if (log->write == write_line && events->record != NULL)
        events->record(events->context, entry);
}

static void write_line(struct log *log, enum log_level level, int code, const char *line)
{
    struct log *target = ((struct event_log *)log)->target;
    const char *kind = level == LOG_LEVEL_ERROR ? "daemon.error" : "daemon.warning";
    target->write(target, level, code, line);
    if (level <= LOG_LEVEL_WARNING)
        record(log, &(struct event_log_entry){kind, line, level, code, .may_repeat = true});
}

void event_log_init(struct event_log *log, struct log *target)
{
    *log = (struct event_log){.log = {.level_max = target->level_max, .write = write_line},
                              .target = target};
}

void log_event(struct log *log, enum log_level level, int code, const char *kind,
               const char *format, ...)
{
    TEXT(line, LINE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&line, format, arguments);
    va_end(arguments);
    log_line(log->write == write_line ? ((struct event_log *)log)->target : log, level, code, "%s",
             line.bytes);
    record(log, &(struct event_log_entry){kind, line.bytes, level, error_is_check(-code) ? code : 0,
                                          .may_repeat = false});
}

void log_event_only(struct log *log, enum log_level level, const char *kind, const char *format,
                    ...)
{
    TEXT(line, LINE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&line, format, arguments);
    va_end(arguments);
    record(log, &(struct event_log_entry){kind, line.bytes, level, 0, .may_repeat = true});
}
