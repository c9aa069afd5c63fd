// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_events.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/control/control_request.h"
#include "fs/control/status.h"
#include "fs/events/event_history.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/event_post.h"
#include "fs/protocol/run_lock.h"
#include "fs/volume/volume.h"

static const uint64_t refresh_patience_ns = (uint64_t)600 * 1000 * 1000;
static const uint64_t time_ms_max = 253402300799999; // the end of the year 9999

enum { PAGE_EVENTS = 250 }; // of one reply: the metadata thread must not be held up

static const char *const text_names[EVENT_TEXT_COUNT] = {
    [EVENT_TEXT_NODE] = "node",   [EVENT_TEXT_KIND] = "kind", [EVENT_TEXT_MESSAGE] = "message",
    [EVENT_TEXT_VM] = "vm",       [EVENT_TEXT_USER] = "user", [EVENT_TEXT_ORIGIN] = "origin",
    [EVENT_TEXT_VM_ID] = "vm_id",
};

// --- posting ---------------------------------------------------------------------------------

static bool is_kind(const char *kind)
{
    size_t length = kind != NULL ? strlen(kind) : 0;
    return length > 0 && length < EVENT_KIND_BYTES &&
           strspn(kind, "abcdefghijklmnopqrstuvwxyz0123456789.-") == length;
}

static bool parse_level(const char *name, uint8_t *level)
{
    for (*level = 0; *level < EVENT_LEVEL_COUNT; ++*level) {
        if (name == NULL || strcmp(name, event_level_name(*level)) == 0)
            return true;
    }
    return false;
}

static int add_posted(struct event_history *history, struct json_object *arguments,
                      const char **why)
{
    struct event_record record = {.id = json_number(arguments, "id"),
                                  .time_ms = json_number(arguments, "time_ms")};
    for (enum event_text i = 0; i < EVENT_TEXT_COUNT; i++)
        record.texts[i] = json_string(arguments, text_names[i]);
    const char *message = record.texts[EVENT_TEXT_MESSAGE];
    if (!is_kind(record.texts[EVENT_TEXT_KIND])) {
        *why = "invalid argument: kind must be 1 to 47 lowercase letters, digits, '.' and '-'";
    } else if (message == NULL || message[0] == '\0') {
        *why = "missing argument: message";
    } else if (!parse_level(json_string(arguments, "level"), &record.level)) {
        *why = "invalid argument: level must be info, warning or error";
    } else if (record.time_ms > time_ms_max) {
        *why = "invalid argument: time_ms must be milliseconds since 1970";
    } else {
        event_history_add(history, &record);
        return 0;
    }
    return -EINVAL;
}

void status_events_collect(struct event_history *history, const struct volume *volume)
{
    char path[RUN_PATH_BYTES];
    if (volume->options.no_recovery)
        return;
    run_path(volume->geometry.uuid, CONTROL_SOCKET_SUFFIX EVENT_POSTED_SUFFIX, path);
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (file < 0)
        return;
    unlink(path);
    CLEANUP_FREE char *lines = memory_new(EVENT_POSTED_BYTES_MAX + 1);
    if (read(file, lines, EVENT_POSTED_BYTES_MAX) <= 0)
        return;
    for (char *line = lines, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        struct control_request request;
        const char *why;
        if (!control_request_parse(line, (size_t)(end - line), &request, &why))
            continue;
        (void)add_posted(history, request.arguments, &why);
        control_request_deinit(&request);
    }
}

int status_event_post(struct status_source *source, struct json_object *arguments,
                      struct json_object *result, const char **why)
{
    (void)result;
    status_events_collect(source->events, source->volume);
    return add_posted(source->events, arguments, why);
}

// --- listing ---------------------------------------------------------------------------------

struct page {
    struct json_object *events;
    const char *volume;
};

static void add_event(void *context, const struct event_record *record)
{
    const struct page *page = context;
    struct json_object *event = json_object_new_object();
    TEXT(id, 17);
    text_add(&id, "%016llx", (unsigned long long)record->id);
    json_add_text(event, "id", id.bytes);
    json_add_number(event, "time_ms", record->time_ms);
    json_add_number(event, "order", record->order);
    json_add_text(event, "volume", page->volume);
    json_add_text(event, "level", event_level_name(record->level));
    for (enum event_text i = 0; i < EVENT_TEXT_COUNT; i++) {
        bool is_null = i > EVENT_TEXT_MESSAGE && record->texts[i][0] == '\0';
        json_object_object_add(event, text_names[i],
                               is_null ? NULL : json_object_new_string(record->texts[i]));
    }
    json_object_object_add(event, "code",
                           record->code != 0 ? json_object_new_int(record->code) : NULL);
    json_object_array_add(page->events, event);
}

int status_events(struct status_source *source, struct json_object *arguments,
                  struct json_object *result, const char **why)
{
    struct event_history *history = source->events;
    uint64_t session = event_history_session(history);
    uint64_t cursor =
        json_number(arguments, "session") == session ? json_number(arguments, "cursor") : 0;
    (void)why;
    status_events_collect(history, source->volume);
    if (json_flag(arguments, "refresh"))
        json_add_flag(result, "current", event_history_refresh(history, refresh_patience_ns));
    struct page page = {json_object_new_array(), source->directory};
    bool has_more = event_history_list(history, &cursor, PAGE_EVENTS, add_event, &page);
    json_object_object_add(result, "events", page.events);
    json_add_number(result, "session", session);
    json_add_number(result, "cursor", cursor);
    json_add_flag(result, "more", has_more);
    json_add_number(result, "unsaved", event_history_unsaved_count(history));
    return 0;
}
