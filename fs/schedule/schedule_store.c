// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_store.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/trees/tool_tree_lock.h"

enum { LOCK_TIMEOUT_S = 600 };

struct file_name {
    char bytes[SCHEDULE_ID_BYTES + 8];
};

static struct file_name name_of(const struct schedule *schedule, const char *suffix)
{
    struct file_name name;
    (void)snprintf(name.bytes, sizeof(name.bytes), "%s.%s", schedule->id, suffix);
    return name;
}

bool schedule_store_open(struct schedule_store *store, const char *mount, bool creates,
                         struct text *why)
{
    struct stat found;
    *store = (struct schedule_store){.mount = mount, .folder.fd = -1};
    (void)snprintf(store->path, sizeof(store->path), "%s/.lunfs-schedules", mount);
    bool is_there = (!creates || mkdir(store->path, 0700) == 0 || errno == EEXIST) &&
                    lstat(store->path, &found) == 0;
    if (!is_there && !creates && errno == ENOENT)
        return true;
    if (!is_there) {
        text_add(why, "%s: %s", store->path, strerror(errno));
        return false;
    }
    return tool_tree_open(store->path, true, &store->folder, why) &&
           ((S_ISDIR(found.st_mode) && path_is_root_only(&store->folder.status)) ||
            tool_tree_refuse(why, &store->folder, NULL,
                             "it must be a directory that only root can change"));
}

void schedule_store_close(struct schedule_store *store)
{
    tool_tree_close(&store->folder);
}

static bool add_id(void *ids, const struct tool_directory *folder, const char *name,
                   unsigned char type)
{
    char id[SCHEDULE_ID_BYTES];
    (void)folder, (void)type;
    text_copy(id, sizeof(id), name);
    if (strcmp(name + strlen(id), ".json") == 0)
        paths_add(ids, id);
    return true;
}

bool schedule_store_list(const struct schedule_store *store, struct paths *ids, struct text *why)
{
    return store->folder.fd < 0 || tool_tree_visit(&store->folder, add_id, ids, why);
}

// --- one schedule --------------------------------------------------------------------------------

void schedule_id_of(const char *directory, const char *name, char id[SCHEDULE_ID_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    TEXT(key, PATH_MAX + NAME_MAX + 2);
    text_add(&key, "%s/%s", name, directory);
    SHA256((const uint8_t *)key.bytes, key.length, digest);
    for (size_t i = 0; i < SCHEDULE_ID_BYTES / 2; i++)
        (void)snprintf(id + 2 * i, 3, "%02x", digest[i]);
}

void schedule_init(struct schedule *schedule, struct schedule_store *store, const char *id)
{
    *schedule = (struct schedule){.store = store, .lock = -1};
    text_copy(schedule->id, sizeof(schedule->id), id);
}

void schedule_deinit(struct schedule *schedule)
{
    json_object_put(schedule->record);
    cleanup_close_descriptor(&schedule->lock);
    schedule->record = NULL;
    schedule->lock = -1;
}

static bool is_valid(struct json_object *record)
{
    return json_number(record, "version") == 1 && *json_text(record, "directory") != '\0' &&
           *json_text(record, "name") != '\0' && json_number(record, "interval_seconds") > 0 &&
           json_number(record, "keep") > 0 &&
           json_object_is_type(json_object_object_get(record, "snapshots"), json_type_array);
}

bool schedule_load(struct schedule *schedule, struct text *why)
{
    const struct tool_directory *folder = &schedule->store->folder;
    struct file_name name = name_of(schedule, "json");
    json_object_put(schedule->record);
    schedule->record = NULL;
    CLEANUP_CLOSE int file =
        folder->fd >= 0 ? path_beneath_open(folder->fd, name.bytes, O_RDONLY, 0) : -ENOENT;
    if (file < 0)
        return file == -ENOENT || tool_tree_fail(why, folder, name.bytes, "cannot read it");
    struct json_object *record = json_object_from_fd(file);
    if (json_object_is_type(record, json_type_object) && is_valid(record)) {
        schedule->record = record;
        return true;
    }
    json_object_put(record);
    return tool_tree_refuse(why, folder, name.bytes,
                            "the schedule is damaged, or was written by a newer lunfs");
}

bool schedule_lock(struct schedule *schedule, struct text *why)
{
    const struct tool_locks locks = {.timeout_s = LOCK_TIMEOUT_S};
    schedule->lock =
        tool_lock_take(&locks, &schedule->store->folder, name_of(schedule, "lock").bytes, why);
    return schedule->lock >= 0;
}

bool schedule_try_lock(struct schedule *schedule, bool *is_busy, struct text *why)
{
    schedule->lock = tool_lock_try(&schedule->store->folder, name_of(schedule, "lock").bytes, why);
    *is_busy = schedule->lock == -EAGAIN;
    return schedule->lock >= 0;
}

bool schedule_save(const struct schedule *schedule, struct text *why)
{
    const struct tool_directory *folder = &schedule->store->folder;
    struct file_name name = name_of(schedule, "json"), next = name_of(schedule, "next");
    struct draft_content content = {.mode = 0600, .temporary = next.bytes};
    content.bytes = json_record_encode(schedule->record, JSON_C_TO_STRING_PRETTY, &content.length);
    if (!tool_lock_check(schedule->lock, folder, name_of(schedule, "lock").bytes, why))
        return false;
    int result = draft_replace(folder->fd, name.bytes, &content);
    return full_volume_settle(folder->fd, name.bytes, schedule->record, result) == 0 ||
           tool_tree_fail(why, folder, NULL, "cannot save the schedule");
}

bool schedule_remove(const struct schedule *schedule, struct text *why)
{
    const struct tool_directory *folder = &schedule->store->folder;
    if (unlinkat(folder->fd, name_of(schedule, "json").bytes, 0) != 0 && errno != ENOENT)
        return tool_tree_fail(why, folder, NULL, "cannot remove the schedule");
    full_volume_remove_spare(folder->fd, name_of(schedule, "json").bytes);
    unlinkat(folder->fd, name_of(schedule, "next").bytes, 0);
    unlinkat(folder->fd, name_of(schedule, "lock").bytes, 0);
    return tool_tree_sync(folder, why);
}

void schedule_add_path(const struct schedule *schedule, struct text *path)
{
    const char *directory = json_text(schedule->record, "directory");
    text_add(path, "%s", schedule->store->mount);
    if (strcmp(directory, ".") != 0)
        text_add(path, "/%s", directory);
}
