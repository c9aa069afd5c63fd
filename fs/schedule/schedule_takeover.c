// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_takeover.h"

#include <string.h>
#include <sys/param.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/schedule/schedule_find.h"

// One of release 0.3.0 has no ID yet.
bool schedule_awaits_takeover(const struct schedule *schedule)
{
    struct persistent_id id;
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    return !schedule->is_in_store &&
           (*json_text(schedule->record, "id") != '\0' ? !schedule_is_copied(schedule)
                                                       : schedule_identify_vm(path.bytes, &id)) &&
           schedule_volume_is_upgraded(schedule->mount);
}

// After the schedule's name comes the time.
static int compare_snapshots(const void *one, const void *other)
{
    return strcmp(json_text(*(struct json_object *const *)one, "name"),
                  json_text(*(struct json_object *const *)other, "name"));
}

// The store has it already after a kill, or if a host of 0.4.0 has come back and added it again.
// The later settings count, and the snapshots of both.
static struct json_object *join(struct json_object *stored, struct json_object *arriving)
{
    bool is_later = json_number(arriving, "added") > json_number(stored, "added");
    struct json_object *kept = is_later ? arriving : stored, *other = is_later ? stored : arriving;
    struct json_object *snapshots = json_object_object_get(kept, "snapshots");
    for (unsigned i = 0; i < json_count(other, "snapshots"); i++) {
        struct json_object *entry = json_element(other, "snapshots", i);
        size_t k = 0;
        while (k < json_length(snapshots) && !json_object_equal(json_at(snapshots, k), entry))
            k++;
        if (k == json_length(snapshots)) {
            json_object_array_add(snapshots, json_object_get(entry));
            json_object_array_sort(snapshots, compare_snapshots);
        }
    }
    json_add_number(kept, "last_success",
                    MAX(json_number(kept, "last_success"), json_number(other, "last_success")));
    return kept;
}

bool schedule_take_over(struct schedule *schedule, struct text *why)
{
    SCHEDULE(stored);
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    if (*json_text(schedule->record, "id") == '\0')
        schedule_tie(schedule);
    CLEANUP_JSON struct json_object *record = NULL;
    TEXT(obstacle, TOOL_TREE_WHY_BYTES);
    json_object_deep_copy(schedule->record, &record, NULL);
    if (*json_text(record, "id") == '\0' || // its VM has just left
        !schedule_take_in_store(&stored, json_text(record, "id"), json_text(record, "name"),
                                &obstacle) ||
        (stored.record != NULL &&
         strcmp(json_text(stored.record, "first"), json_text(record, "first")) != 0))
        return false;
    json_add_text(record, "directory", path.bytes);
    json_object_object_del(record, "volume");
    json_object_object_del(record, "moved_from");
    struct json_object *kept =
        json_object_get(stored.record != NULL ? join(stored.record, record) : record);
    json_object_put(stored.record);
    stored.record = kept;
    if (!schedule_save(&stored, &obstacle))
        return false;
    schedule_remove(schedule, why);
    return true;
}
