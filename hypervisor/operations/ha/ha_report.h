// SPDX-License-Identifier: Apache-2.0
// The state of high availability, as `lunvm ha status --json` prints it.
#pragma once

struct json_object;
struct text;

// The caller's. It waits only briefly for a volume that is in trouble. NULL with one sentence in
// `why`.
struct json_object *ha_report_make(struct text *why);
