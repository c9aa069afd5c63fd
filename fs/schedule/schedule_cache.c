// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_cache.h"

#include <string.h>
#include <unistd.h>

#include "base/host/cached_result.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/control_client.h"
#include "fs/schedule/schedule_store.h"

enum { CACHE_INTERVAL_S = 30, CACHE_WAIT_MS = 200, CACHE_MODE = 0644 };

static struct json_object *describe(const struct schedule *schedule)
{
    struct json_object *row = tool_result_text("name", json_text(schedule->record, "name"));
    uint64_t success = json_number(schedule->record, "last_success");
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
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
        if (schedule_load(&schedule, &ignored) && schedule.record != NULL)
            json_object_array_add(json_object_object_get(result, "schedules"), describe(&schedule));
        schedule_deinit(&schedule);
    }
    schedule_store_close(&store);
    return result;
}

static struct cached_result cache_of(const char *mount, const char *socket, struct text *path)
{
    text_add(path, "%.*s.schedules", (int)(strlen(socket) - strlen(CONTROL_SOCKET_SUFFIX)), socket);
    return (struct cached_result){path->bytes, CACHE_MODE, CACHE_INTERVAL_S, produce, mount};
}

void schedule_cache_renew(const char *mount)
{
    static struct tool_target volume;
    TEXT(path, PATH_MAX);
    TEXT(ignored, 1);
    if (!tool_target_of_file(mount, &volume, &ignored))
        return;
    const struct cached_result cache = cache_of(mount, volume.socket, &path);
    cached_result_renew(&cache);
}

struct json_object *schedule_cache_read(const char *mount, const char *control_socket)
{
    uint64_t age_s;
    TEXT(path, PATH_MAX);
    const struct cached_result cache = cache_of(mount, control_socket, &path);
    if (access(path.bytes, F_OK) != 0)
        return NULL;
    cached_result_renew_if_due(&cache, CACHE_WAIT_MS);
    return cached_result_read(&cache, &age_s);
}
