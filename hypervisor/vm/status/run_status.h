// SPDX-License-Identifier: Apache-2.0
// The supervisor's answer to query-status, which it also writes into its run folder when that
// changes, and every few seconds. So a listing need not wait for a supervisor that is held up.
// The script of Pacemaker's agent reads it too, and expects "status" first and "at_s" last.
#pragma once

struct json_object;

enum { RUN_STATUS_EVERY_S = 10 }; // at least

// Only here: the guest has stopped, and the supervisor waits for a volume.
#define RUN_STATUS_OFF "shutdown"

// `folder` is a descriptor. Best effort; `status` is changed.
void run_status_write(int folder, struct json_object *status);
// The last status, with its age in "busy_seconds"; the caller's. NULL if there is none.
struct json_object *run_status_read(const char *folder);
