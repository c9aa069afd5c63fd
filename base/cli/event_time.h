// SPDX-License-Identifier: Apache-2.0
// Points in time as commands take and show them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;

// "2h" or "2h ago"; "today", "yesterday"; "14:30[:05]" today; "2025-03-01[ 14:30[:05]]", also with
// a T, a fraction and a zone as in ISO 8601; "@1740839400", or that number alone, in seconds or
// milliseconds since 1970. Times without a zone are local. False with a sentence in `why`.
bool event_time_parse(const char *string, uint64_t now_ms, uint64_t *time_ms, struct text *why);
// Appends the local time: "2025-03-01 14:30:05".
void event_time_add(struct text *text, uint64_t time_ms);
