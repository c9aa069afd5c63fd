// SPDX-License-Identifier: Apache-2.0
#include <json-c/json.h>
#include <unistd.h>

#include "fs/doctor/facts.h"
#include "fs/doctor/lun_paths.h"
#include "fs/doctor/task.h"
#include "fs/tool/metrics/volume_metrics.h"

enum { DMSETUP_TIMEOUT_MS = 500 };

struct path_walk {
    struct volume_facts volume; // first: the visitor gets its address
    struct metrics *metrics;
    struct json_object *seen; // several logical volumes or partitions may be on one LUN
};

static void add_paths(const struct path_walk *walk, const struct lun_paths *lun,
                      const char *map_status)
{
    const char *volume = walk->volume.directory;
    metrics_add(walk->metrics, VOLUME_METRIC_PATHS,
                METRIC_LABELS("volume", volume, "device", lun->device), lun->count);
    for (unsigned i = 0; i < lun->count; i++)
        metrics_add(
            walk->metrics, VOLUME_METRIC_PATH_UP,
            METRIC_LABELS("volume", volume, "device", lun->device, "path", lun->paths[i].name),
            lun_path_works(&lun->paths[i], map_status));
}

static void add_lun(const struct volume_facts *volume, const struct lun_paths *lun)
{
    const struct path_walk *walk = (const struct path_walk *)volume;
    struct task task;
    if (json_object_object_get_ex(walk->seen, lun->device, NULL))
        return;
    json_object_object_add(walk->seen, lun->device, NULL);
    if (!lun->is_map || geteuid() != 0) {
        add_paths(walk, lun, "");
        return;
    }
    task_start(&task, task_execute, (const char *const[]){"dmsetup", "status", lun->device, NULL});
    task_wait_all(&task, 1, DMSETUP_TIMEOUT_MS);
    add_paths(walk, lun, task.output);
    task_deinit(&task);
}

void path_metrics_add(struct metrics *metrics, const struct volume_facts *volume)
{
    struct path_walk walk = {*volume, metrics, json_object_new_object()};
    lun_paths_visit(&walk.volume, add_lun);
    json_object_put(walk.seen);
}
