// SPDX-License-Identifier: Apache-2.0
// A daemon repeats events: when their block grows or is archived, and all of them after a restart.
// They are told apart by their ids, which also shows an event that was posted to several volumes
// only once.
#include "fs/tool/events/event_feed.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/control_client.h"

enum {
    PAGES_MAX = 400,         // of one read; far more than a history has
    SEEN_GROWTH_MAX = 50000, // ids by which `seen` may grow before it is rebuilt
};

void event_feed_add(struct event_feed *feed, const struct tool_target *target)
{
    for (size_t i = 0; i < feed->source_count; i++) {
        if (strcmp(feed->sources[i].socket, target->socket) == 0)
            return;
    }
    feed->sources = memory_resize(feed->sources, feed->source_count + 1, sizeof(*feed->sources));
    struct event_source *source = &feed->sources[feed->source_count++];
    *source = (struct event_source){.mount = strdup(target->name)};
    CHECK(source->mount != NULL);
    text_copy(source->socket, sizeof(source->socket), target->socket);
}

void event_feed_deinit(struct event_feed *feed)
{
    for (size_t i = 0; i < feed->source_count; i++)
        free(feed->sources[i].mount);
    free(feed->sources);
    json_object_put(feed->seen);
}

static int ask_page(const struct event_source *source, bool refreshes, struct json_object **page,
                    struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    TEXT(reason, 512);
    json_add_number(arguments, "session", source->session);
    json_add_number(arguments, "cursor", source->cursor);
    json_add_flag(arguments, "refresh", refreshes);
    int error = control_client_call(source->socket, "events", arguments, page, &reason);
    json_object_put(arguments);
    if (error != 0)
        text_add(why, "%s: %s\n", source->mount, reason.bytes);
    return error;
}

// `found` maps ids to events. A later copy replaces an earlier one: it has the stored order.
static bool read_source(struct event_source *source, struct json_object *found, struct text *why)
{
    bool has_more = true;
    for (unsigned pages = 0; has_more && pages < PAGES_MAX; pages++) {
        struct json_object *page = NULL;
        if (ask_page(source, pages == 0, &page, why) != 0)
            return false;
        for (unsigned i = 0; i < json_count(page, "events"); i++) {
            struct json_object *event = json_element(page, "events", i);
            json_object_object_add(found, json_text(event, "id"), json_object_get(event));
        }
        if (pages == 0)
            source->is_current = json_flag(page, "current");
        source->session = json_number(page, "session");
        source->cursor = json_number(page, "cursor");
        has_more = json_flag(page, "more");
        json_object_put(page);
    }
    return !has_more && source->is_current;
}

static int compare_events(const void *first, const void *second)
{
    struct json_object *a = *(struct json_object *const *)first;
    struct json_object *b = *(struct json_object *const *)second;
    unsigned long long order_a = json_number(a, "order"), order_b = json_number(b, "order");
    if (order_a != order_b)
        return order_a < order_b ? -1 : 1;
    return strcmp(json_text(a, "id"), json_text(b, "id"));
}

static size_t seen_count(const struct event_feed *feed)
{
    return (size_t)json_object_object_length(feed->seen);
}

// `found` has everything that the histories still hold, so other ids cannot come again.
static void forget_dropped(struct event_feed *feed, struct json_object *found)
{
    json_object_put(feed->seen);
    feed->seen = json_object_new_object();
    struct json_object_iter each;
    json_object_object_foreachC(found, each)
    {
        json_object_object_add(feed->seen, each.key, NULL);
    }
}

struct json_object *event_feed_read(struct event_feed *feed, struct text *why)
{
    struct json_object *found = json_object_new_object(), *fresh = json_object_new_array();
    struct json_object_iter each;
    if (feed->seen == NULL)
        feed->seen = json_object_new_object();
    bool reads_all = seen_count(feed) > feed->seen_kept + SEEN_GROWTH_MAX, is_complete = true;
    for (size_t i = 0; i < feed->source_count; i++) {
        if (reads_all)
            feed->sources[i].cursor = 0;
        is_complete = read_source(&feed->sources[i], found, why) && is_complete;
    }
    json_object_object_foreachC(found, each)
    {
        if (json_object_object_get_ex(feed->seen, each.key, NULL))
            continue;
        json_object_object_add(feed->seen, each.key, NULL);
        json_object_array_add(fresh, json_object_get(each.val));
    }
    if (reads_all && is_complete)
        forget_dropped(feed, found);
    if (reads_all)
        feed->seen_kept = seen_count(feed);
    json_object_put(found);
    json_object_array_sort(fresh, compare_events);
    return fresh;
}
