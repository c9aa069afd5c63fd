// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_cache.h"

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/schedule/schedule_follow.h"

enum { CACHE_INTERVAL_S = 30 };

static struct json_object *describe(const struct schedule *schedule)
{
    struct json_object *row = tool_result_text("name", json_text(schedule->record, "name"));
    uint64_t success = json_number(schedule->record, "last_success");
    TEXT(path, 2 * PATH_MAX);
    schedule_add_present_path(schedule, &path);
    json_add_text(row, "directory", path.bytes);
    json_add_number(row, "interval_seconds", json_number(schedule->record, "interval_seconds"));
    json_add_number(row, "since", success != 0 ? success : json_number(schedule->record, "added"));
    json_add_flag(row, "failed", json_flag(schedule->record, "failed"));
    return row;
}

static struct json_object *produce(const void *mount)
{
    struct schedule_store store;
    CLEANUP_PATHS struct paths ids = {.count = 0};
    struct json_object *result = NULL;
    TEXT(ignored, 1);
    if (schedule_store_open(&store, mount, false, &ignored) &&
        schedule_store_list(&store, &ids, &ignored)) {
        result = json_object_new_object();
        json_add_array(result, "schedules");
    }
    for (size_t i = 0; result != NULL && i < ids.count; i++) {
        struct schedule schedule;
        schedule_init(&schedule, &store, ids.each[i]);
        if (schedule_load(&schedule, &ignored) && schedule.record != NULL &&
            schedule_find_tie(&schedule) != SCHEDULE_COPIED)
            json_object_array_add(json_object_object_get(result, "schedules"), describe(&schedule));
        schedule_deinit(&schedule);
    }
    schedule_store_close(&store);
    return result;
}

const struct volume_cache schedule_cache = {".schedules", CACHE_INTERVAL_S, produce};
