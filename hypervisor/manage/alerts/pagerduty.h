// SPDX-License-Identifier: Apache-2.0
// Events for PagerDuty's Events API v2. apprise can only trigger them, so the end of a condition
// would open a second incident instead of resolving the first.
#pragma once

#include "hypervisor/manage/alerts/destination.h"

enum { PAGERDUTY_KEY_BYTES = 32 };

struct pagerduty {
    char url[DESTINATION_SECRET_BYTES + 1], key[PAGERDUTY_KEY_BYTES + 1];
};

// Of "KEY" or "URL?routing_key=KEY"; the URL is not checked. False with a sentence in `why`.
bool pagerduty_parse(const char *given, struct pagerduty *service, struct text *why);
// JSON, which the caller frees; NULL unless the batch (message.h) has exactly one notice.
char *pagerduty_make_event(const struct pagerduty *service, struct json_object *batch);
