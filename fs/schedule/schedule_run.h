// SPDX-License-Identifier: Apache-2.0
// Takes the snapshots that are due, and deletes those beyond a schedule's limit.
//
// Time is divided into periods of a schedule's interval, counted from 1970 in UTC, and each period
// gets one snapshot. Nodes whose clocks differ a little therefore agree on whether it was taken.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;

// When the next snapshot is due, in seconds since 1970. A past time: it has not been taken.
uint64_t schedule_due_time(struct json_object *record);
// False if a schedule of the volume has failed, which was printed and posted as an event.
bool schedule_run_volume(const char *mount);
