// SPDX-License-Identifier: Apache-2.0
// The age is computed at the scrape, so it keeps growing if the cache is no longer renewed.
#include <string.h>
#include <time.h>

#include "base/json.h"
#include "fs/doctor/facts.h"
#include "fs/replicate/schedule.h"
#include "fs/tool/metrics/volume_metrics.h"

static void add_directory(struct metrics *metrics, const char *volume, struct json_object *status)
{
    const char *role = json_text(status, "role");
    const char *const *labels =
        METRIC_LABELS("volume", volume, "directory", json_text(status, "directory"), "role", role);
    uint64_t now = (uint64_t)time(NULL), since = json_number(status, "state_time");
    if (since == 0)
        since = json_number(status, "added_time");
    // A promoted directory without a job has no copy that could age.
    if (since == 0 || strcmp(role, ROLE_COPY) == 0 ||
        (strcmp(role, ROLE_REPLICA) != 0 && json_text(status, "target")[0] == '\0'))
        return;
    metrics_add(metrics, VOLUME_METRIC_REPLICATION_AGE, labels, now > since ? now - since : 0);
    metrics_add(metrics, VOLUME_METRIC_REPLICATION_INTERVAL, labels,
                json_number(status, "interval_seconds"));
    metrics_add(metrics, VOLUME_METRIC_REPLICATION_FAILED, labels,
                json_text(status, "error")[0] != '\0');
}

void replication_metrics_add(struct metrics *metrics, const struct volume_facts *volume)
{
    if (volume_facts_answer(volume, "nodes") == NULL)
        return;
    CLEANUP_JSON struct json_object *cached = volume_cache_read(
        &replication_cache, volume->directory, json_text(volume->answers, "socket"));
    for (unsigned i = 0; i < json_count(cached, "directories"); i++)
        add_directory(metrics, volume->directory, json_element(cached, "directories", i));
}
