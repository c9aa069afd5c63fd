// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_cache.h"

#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/schedule/schedule_find.h"

enum { CACHE_INTERVAL_S = 30 };

static void add_row(void *rows, struct schedule *schedule)
{
    char path[PATH_MAX];
    enum schedule_place place = schedule_locate(schedule, false, path);
    if (place == SCHEDULE_COPIED || place == SCHEDULE_ELSEWHERE)
        return;
    struct json_object *row = tool_result_text("name", json_text(schedule->record, "name"));
    uint64_t success = json_number(schedule->record, "last_success");
    json_add_text(row, "directory", path);
    json_add_number(row, "interval_seconds", json_number(schedule->record, "interval_seconds"));
    json_add_number(row, "since", success != 0 ? success : json_number(schedule->record, "added"));
    json_add_flag(row, "failed", json_flag(schedule->record, "failed"));
    json_object_array_add(rows, row);
}

static struct json_object *produce(const void *mount)
{
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    struct json_object *rows = json_add_array(result, "schedules");
    TEXT(ignored, 1); // `list` gives the cause
    return schedule_visit_own(mount, add_row, rows, &ignored) &&
                   schedule_visit_store(mount, add_row, rows, &ignored)
               ? json_object_get(result)
               : NULL;
}

const struct volume_cache schedule_cache = {".schedules", CACHE_INTERVAL_S, produce};
