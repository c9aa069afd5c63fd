// SPDX-License-Identifier: Apache-2.0
// A task of lunvm-web on any host. Neither call hangs on a stalled volume or a silent host.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

// The task as its host has it; the caller's. If that host is down or was restarted,
// "result" is null. NULL if there is none. `host` may be NULL, and spares asking the others.
struct json_object *task_search(const char *id, const char *host);
// Asks its host to cancel it. False with a sentence in `why`.
bool task_search_cancel(const char *id, const char *host, struct text *why);
