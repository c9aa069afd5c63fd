// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/pagerduty.h"

#include <string.h>

#include "base/escape.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/message.h"

#define DEFAULT_URL "https://events.pagerduty.com/v2/enqueue"
#define KEY_QUERY   "?routing_key="

enum { SUMMARY_BYTES_MAX = 1024 };

bool pagerduty_parse(const char *given, struct pagerduty *service, struct text *why)
{
    const char *query = strstr(given, KEY_QUERY);
    const char *key = query != NULL ? query + strlen(KEY_QUERY) : given;
    struct text url;
    text_init(&url, service->url, sizeof(service->url));
    if (query != NULL)
        text_add(&url, "%.*s", (int)(query - given), given);
    else
        text_add(&url, DEFAULT_URL);
    text_copy(service->key, sizeof(service->key), key);
    if (strlen(key) == PAGERDUTY_KEY_BYTES && strpbrk(key, ":/&@ \t\r\n") == NULL)
        return true;
    text_fail(why, CODE_USAGE,
              "PagerDuty needs an integration key of %d characters, alone or as URL" KEY_QUERY
              "KEY",
              PAGERDUTY_KEY_BYTES);
    return false;
}

static void add_payload(struct json_object *payload, struct json_object *batch,
                        struct json_object *notice)
{
    TEXT(line, MESSAGE_LINE_BYTES);
    TEXT(summary, SUMMARY_BYTES_MAX + 1);
    message_add_line(&line, batch, notice);
    message_add_shortened(&summary, line.bytes, SUMMARY_BYTES_MAX);
    json_add_text(payload, "summary", summary.bytes);
    json_add_text(payload, "source", json_text_or(notice, "host", json_text(batch, "sender")));
    json_add_text(payload, "severity", json_text(notice, "level"));
    json_add_text(payload, "group", json_text(batch, "cluster"));
    json_add_text(payload, "class", json_text(notice, "kind"));
    json_object_object_add(payload, "custom_details", json_object_get(batch));
}

char *pagerduty_make_event(const struct pagerduty *service, struct json_object *batch)
{
    if (json_count(batch, "notices") != 1)
        return NULL;
    struct json_object *notice = json_element(batch, "notices", 0);
    CLEANUP_JSON struct json_object *event = json_object_new_object();
    json_add_text(event, "routing_key", service->key);
    json_add_text(event, "dedup_key", json_text(notice, "id"));
    json_add_text(event, "event_action", message_is_resolved(notice) ? "resolve" : "trigger");
    add_payload(json_add_object(event, "payload"), batch, notice);
    return escape_json(json_object_to_json_string_ext(event, JSON_C_TO_STRING_PLAIN));
}
