// SPDX-License-Identifier: Apache-2.0
// The supervisor's answer to query-status, which it also writes into its run folder when that
// changes, and once a second. So a listing need not wait while the supervisor waits for the volume.
#pragma once

struct json_object;

// `folder` is a descriptor. Best effort; `status` gets the time.
void run_status_write(int folder, struct json_object *status);
// The last status, with its age in "busy_seconds"; the caller's. NULL if there is none, as from a
// supervisor of release 0.3.0.
struct json_object *run_status_read(const char *folder);
