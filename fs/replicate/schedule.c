// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/schedule.h"

#include <string.h>
#include <sys/param.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/replicate/authority.h"
#include "fs/replicate/follow.h"
#include "fs/replicate/roles.h"
#include "fs/replicate/sender.h"
#include "fs/replicate/states.h"
#include "fs/trees/tool_locate.h"

enum { JOBS_AT_ONCE = 4, CACHE_INTERVAL_S = 10 };

struct json_object *schedule_describe(struct json_object *record)
{
    static const char *const shown[] = {"directory", "role",  "target",   "interval_seconds",
                                        "keep",      "state", "error",    "bandwidth",
                                        "forced",    "id",    "handover", "ssh_config"};
    struct json_object *status = tool_result_text("role", ROLE_NONE), *member;
    const char *state = json_text(record, "state");
    for (size_t i = 0; i < sizeof(shown) / sizeof(shown[0]); i++) {
        if (json_object_object_get_ex(record, shown[i], &member))
            json_object_object_add(status, shown[i], json_object_get(member));
    }
    if (strcmp(json_text(record, "role"), ROLE_REPLICA) == 0 &&
        json_number(record, "source_interval_seconds") != 0)
        json_add_number(status, "interval_seconds", json_number(record, "source_interval_seconds"));
    if (strcmp(json_text(record, "role"), ROLE_REPLICA) == 0) {
        json_add_number(status, "min_age_seconds", states_least_age(record));
        json_add_text(status, "retention_hold", json_string(record, "retention_hold"));
    }
    // A transfer cannot record this error, because it does not get as far as the record.
    if (strcmp(json_text(record, "role"), ROLE_PRIMARY) == 0 && replicated_is_astray(record))
        json_add_text(status, "error", "the directory is missing: it was renamed or deleted");
    if (replicated_is_copied(record))
        json_add_text(status, "role", ROLE_COPY);
    if (state_name_is_valid(state)) {
        time_t made = state_name_time(state);
        json_add_number(status, "state_time", (uint64_t)made);
        json_add_number(status, "age_seconds", (uint64_t)MAX(time(NULL) - made, 0));
    } else if (json_number(record, "added_time") != 0) {
        json_add_number(status, "added_time", json_number(record, "added_time"));
    }
    return status;
}

static bool schedule_is_due(struct json_object *record)
{
    const char *role = json_text(record, "role");
    const struct job_times times = sender_times(record);
    uint64_t now = (uint64_t)time(NULL);
    if (strcmp(role, ROLE_DEMOTING) == 0)
        return true;
    if (replicated_is_copied(record) || strcmp(role, ROLE_PRIMARY) != 0 ||
        json_text(record, "target")[0] == '\0')
        return false;
    return job_next_time(&times, now) <= now;
}

// --- volumes -------------------------------------------------------------------------------------

static bool add_described(struct json_object *list, const char *mount, struct text *why)
{
    CLEANUP_JSON struct json_object *records = replicated_list(mount, why);
    char era[AUTHORITY_ERA_BYTES];
    authority_find_era(mount, false, era);
    for (size_t i = 0; i < json_length(records); i++) {
        struct json_object *record = json_at(records, i);
        char path[PATH_MAX];
        // The record learns of a rename only when its job is due.
        if (!replicated_is_copied(record) && replicated_is_astray(record) &&
            tool_locate_renamed(record, mount, json_text(record, "directory"), path))
            json_add_text(record, "directory", path);
        struct json_object *status = schedule_describe(record);
        if (authority_is_unconfirmed(record, era))
            json_add_flag(status, "unconfirmed", true);
        json_object_array_add(list, status);
    }
    return records != NULL;
}

static int compare_directories(const void *left, const void *right)
{
    return strcmp(json_text(*(struct json_object *const *)left, "directory"),
                  json_text(*(struct json_object *const *)right, "directory"));
}

struct json_object *schedule_list(const char *mount, struct text *why)
{
    CLEANUP_JSON struct json_object *list = json_object_new_array();
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    struct tool_target volume;
    if (mount == NULL)
        mount_type_list_volumes(&mounts);
    bool is_read = mount == NULL || (tool_target_of_file(mount, &volume, why) &&
                                     add_described(list, volume.name, why));
    for (size_t i = 0; is_read && i < mounts.count; i++)
        is_read = add_described(list, mounts.each[i], why);
    json_object_array_sort(list, compare_directories);
    return is_read ? json_object_get(list) : NULL;
}

static struct json_object *produce(const void *mount)
{
    TEXT(ignored, 1); // the cache is not renewed then, and `list` gives the cause
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    struct json_object *list = json_add_array(result, "directories");
    return add_described(list, mount, &ignored) ? json_object_get(result) : NULL;
}

const struct volume_cache replication_cache = {".replication", CACHE_INTERVAL_S, produce};

// --- running -------------------------------------------------------------------------------------

static int compare_attempts(const void *left, const void *right)
{
    uint64_t first = json_number(*(struct json_object *const *)left, "attempt_time");
    uint64_t second = json_number(*(struct json_object *const *)right, "attempt_time");
    return (first > second) - (first < second);
}

// A job's name is its directory's first identity, or else its record's key, and the mount point.
static bool add_due(struct paths *jobs, const char *mount)
{
    TEXT(why, TOOL_TREE_WHY_BYTES);
    CLEANUP_JSON struct json_object *records = replicated_list(mount, &why);
    if (records == NULL) {
        tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
        return false;
    }
    char era[AUTHORITY_ERA_BYTES];
    authority_find_era(mount, json_length(records) > 0, era);
    volume_cache_renew(&replication_cache, mount, json_length(records) > 0);
    json_object_array_sort(records, compare_attempts);
    for (size_t i = 0; i < json_length(records); i++) {
        struct json_object *record = json_at(records, i);
        TEXT(job, PATH_MAX + 64);
        text_add(&job, "%s%s", json_text_or(record, "first", json_text(record, "key")), mount);
        if (schedule_is_due(record) || authority_is_unconfirmed(record, era))
            paths_add(jobs, job.bytes);
    }
    return true;
}

static bool list_due(struct paths *jobs)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    bool is_whole = tool_list_job_volumes(&mounts);
    for (size_t i = 0; i < mounts.count; i++)
        is_whole = add_due(jobs, mounts.each[i]) && is_whole;
    return is_whole;
}

// `directory` stays empty if the job has been removed or moved meanwhile.
static bool find_directory(const char *job, char directory[PATH_MAX], struct text *why)
{
    const char *mount = strchr(job, '/');
    CLEANUP_JSON struct json_object *records = replicated_list(mount, why);
    for (size_t i = 0; i < json_length(records); i++) {
        struct json_object *record = json_at(records, i);
        const char *former = json_text(record, "directory");
        const char *key = json_text_or(record, "first", json_text(record, "key"));
        struct persistent_id id;
        if (strlen(key) != (size_t)(mount - job) || strncmp(key, job, strlen(key)) != 0)
            continue;
        text_copy(directory, PATH_MAX, former);
        if (!replicated_is_astray(record))
            return true;
        if (tool_locate_read(record, &id))
            return tool_locate(&id, former, directory, why) &&
                   follow_gather(directory, REPLICATED_LOCK_WAIT_S, why);
        text_add(why, "%s: it was renamed or deleted", former);
        return false;
    }
    return records != NULL;
}

// A job that is listed before its time has to learn whether the other site has been promoted.
static bool send_or_ask(struct replicated *source)
{
    struct transfer transfer = {0};
    char era[AUTHORITY_ERA_BYTES];
    if (schedule_is_due(source->record))
        return sender_run(source, &transfer);
    authority_find_era(source->volume.name, false, era);
    if (strcmp(replicated_contact(&source->control).bytes, era) != 0)
        authority_ask(source);
    return true;
}

// Another node may have the job, or may have just done it.
static bool run_if_due(const char *job)
{
    char directory[PATH_MAX] = "";
    bool is_for_others = false;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    REPLICATED(source, &why);
    bool is_found = find_directory(job, directory, &why);
    if (is_found && *directory == '\0')
        return true;
    bool is_done = is_found && replicated_open(&source, directory) &&
                   replicated_try_lock(&source, &is_for_others) && roles_recover(&source) &&
                   send_or_ask(&source);
    if (!is_done && !is_for_others)
        tool_fail(TOOL_EXIT_FAILURE, "cannot replicate %s: %s", directory, why.bytes);
    return is_done || is_for_others;
}

const struct due_jobs replication_jobs = {
    .list = list_due, .run = run_if_due, .at_once = JOBS_AT_ONCE, .again_s = SENDER_RETRY_S};
