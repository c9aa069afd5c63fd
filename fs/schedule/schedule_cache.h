// SPDX-License-Identifier: Apache-2.0
// The state of a volume's schedules for the metrics.
#pragma once

#include "fs/client/volume_cache.h"

// {"schedules": [{"directory", "name", "interval_seconds", "since", "failed"}]}. "since" is the
// last success, or else when the schedule was added.
extern const struct volume_cache schedule_cache;
