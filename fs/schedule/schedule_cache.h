// SPDX-License-Identifier: Apache-2.0
// The state of a volume's schedules for the metrics, which must not wait for the volume. Only a
// node on which the timer has found a schedule has this cache, so other scrapes leave the volume
// alone.
#pragma once

struct json_object;

// After a run.
void schedule_cache_renew(const char *mount);
// {"schedules": [{"directory", "name", "interval_seconds", "since", "failed"}]}, for the caller to
// release; or NULL. "since" is the last success, or else when the schedule was added.
struct json_object *schedule_cache_read(const char *mount, const char *control_socket);
