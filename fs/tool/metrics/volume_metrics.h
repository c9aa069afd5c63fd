// SPDX-License-Identifier: Apache-2.0
// Turns the answers of a volume's daemon into metrics.
#pragma once

#include "base/cli/metrics.h"

struct volume_facts;

enum volume_metric {
#define METRIC(id, name, type, help) VOLUME_METRIC_##id,
#include "fs/tool/metrics/volume_metrics.def"
#undef METRIC
    VOLUME_METRIC_COUNT
};

extern const struct metric volume_metrics[VOLUME_METRIC_COUNT];

// Uses the members `nodes`, `stats`, `df` and `provisioned` of the volume's answers. The metrics of
// an answer that is missing are left out.
void volume_metrics_add(struct metrics *metrics, const struct volume_facts *volume);
// The paths of its LUNs, from sysfs. For root also from dm-multipath, by running dmsetup.
void path_metrics_add(struct metrics *metrics, const struct volume_facts *volume);
// The snapshot schedules, from the cache that `lunfs schedule run-due` keeps.
void schedule_metrics_add(struct metrics *metrics, const struct volume_facts *volume);
// The replicated directories, from the cache that `lunfs replicate run-due` keeps.
void replication_metrics_add(struct metrics *metrics, const struct volume_facts *volume);
