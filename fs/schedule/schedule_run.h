// SPDX-License-Identifier: Apache-2.0
// Takes the snapshots that are due, and deletes those beyond a schedule's limit.
// Each period of its interval, counted from 1970 in UTC, gets one (base/jobs/job_policy.h).
#pragma once

#include <stdint.h>

#include "base/jobs/due_jobs.h"

struct json_object;

// When the next snapshot is due, in seconds since 1970. A past time: it has not been taken.
uint64_t schedule_due_time(struct json_object *record);
// A job is a whole volume, because listing the schedules of one that is stalled or frozen would
// hold up the others. A schedule that fails is also posted as an event.
extern const struct due_jobs schedule_jobs;
