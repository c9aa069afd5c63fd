// SPDX-License-Identifier: Apache-2.0
// The age is computed at the scrape, so it keeps growing if the timer runs nowhere.
#include <time.h>

#include "base/json.h"
#include "fs/doctor/facts.h"
#include "fs/schedule/schedule_cache.h"
#include "fs/tool/metrics/volume_metrics.h"

void schedule_metrics_add(struct metrics *metrics, const struct volume_facts *volume)
{
    if (volume_facts_answer(volume, "nodes") == NULL)
        return;
    struct json_object *cached =
        volume_cache_read(&schedule_cache, volume->directory, json_text(volume->answers, "socket"));
    for (unsigned i = 0; i < json_count(cached, "schedules"); i++) {
        struct json_object *row = json_element(cached, "schedules", i);
        const char *const *labels =
            METRIC_LABELS("volume", volume->directory, "directory", json_text(row, "directory"),
                          "schedule", json_text(row, "name"));
        uint64_t now = (uint64_t)time(NULL), since = json_number(row, "since");
        metrics_add(metrics, VOLUME_METRIC_SCHEDULE_AGE, labels, now > since ? now - since : 0);
        metrics_add(metrics, VOLUME_METRIC_SCHEDULE_INTERVAL, labels,
                    json_number(row, "interval_seconds"));
        metrics_add(metrics, VOLUME_METRIC_SCHEDULE_FAILED, labels, json_flag(row, "failed"));
    }
    json_object_put(cached);
}
