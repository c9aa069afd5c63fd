// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_store.h"
#include "fs/protocol/mount_health.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/trees/tool_tree_lock.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/store.h"

enum { LOCK_TIMEOUT_S = 600 };

struct file_name {
    char bytes[RECORD_KEY_BYTES + 8];
};

static struct file_name name_of(const struct schedule *schedule, const char *suffix)
{
    struct file_name name;
    (void)snprintf(name.bytes, sizeof(name.bytes), "%s.%s", schedule->key, suffix);
    return name;
}

void schedule_select(struct schedule *schedule, const char *key)
{
    json_object_put(schedule->record);
    cleanup_close_descriptor(&schedule->lock);
    schedule->record = NULL;
    schedule->lock = -1;
    text_copy(schedule->key, sizeof(schedule->key), key);
}

void schedule_close(struct schedule *schedule)
{
    schedule_select(schedule, "");
    tool_tree_close(&schedule->folder);
    record_close(&schedule->taken);
    json_object_put(schedule->index);
    schedule->index = NULL;
}

bool schedule_open(struct schedule *schedule, const char *mount, bool is_in_store, bool creates,
                   struct text *why)
{
    struct stat found;
    struct text path;
    schedule_select(schedule, "");
    tool_tree_close(&schedule->folder);
    schedule->is_in_store = is_in_store;
    text_copy(schedule->mount, sizeof(schedule->mount), mount);
    text_init(&path, schedule->folder_path, sizeof(schedule->folder_path));
    if (is_in_store)
        text_add(&path, "%s/" RECORD_ROOT "/%s", mount, schedule_records.folder);
    else
        text_add(&path, "%s/.lunfs-schedules", mount);
    bool is_there = (!creates || mkdir(path.bytes, 0700) == 0 || errno == EEXIST) &&
                    lstat(path.bytes, &found) == 0;
    if (!is_there && !creates && errno == ENOENT)
        return true;
    if (!is_there) {
        text_add(why, "%s: %s", path.bytes, strerror(errno));
        return false;
    }
    return tool_tree_open(path.bytes, true, &schedule->folder, why) &&
           ((S_ISDIR(found.st_mode) && path_is_root_only(&schedule->folder.status)) ||
            tool_tree_refuse(why, &schedule->folder, NULL,
                             "it must be a directory that only root can change"));
}

// --- one schedule --------------------------------------------------------------------------------

static bool is_valid(struct json_object *record)
{
    return json_number(record, "version") == 1 && *json_text(record, "directory") != '\0' &&
           *json_text(record, "name") != '\0' && json_number(record, "interval_seconds") > 0 &&
           json_number(record, "keep") > 0 &&
           json_object_is_type(json_object_object_get(record, "snapshots"), json_type_array);
}

bool schedule_load(struct schedule *schedule, struct text *why)
{
    const struct tool_directory *folder = &schedule->folder;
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
        tool_lock_take(&locks, &schedule->folder, name_of(schedule, "lock").bytes, why);
    return schedule->lock >= 0;
}

bool schedule_try_lock(struct schedule *schedule, bool *is_busy, struct text *why)
{
    schedule->lock = tool_lock_try(&schedule->folder, name_of(schedule, "lock").bytes, why);
    *is_busy = schedule->lock == -EAGAIN;
    return schedule->lock >= 0;
}

// A move of the home would miss a new record without the lock of the kind, which is kept.
bool schedule_take_in_store(struct schedule *schedule, const char *id, const char *name,
                            struct text *why)
{
    char key[RECORD_KEY_BYTES];
    vm_schedules_name(id, name, key);
    if (!record_take_any(&schedule->taken, &schedule_records, key, why) ||
        !schedule_open(schedule, schedule->taken.volume, true, true, why))
        return false;
    schedule_select(schedule, key);
    return schedule_lock(schedule, why) && schedule_load(schedule, why);
}

bool schedule_save(const struct schedule *schedule, struct text *why)
{
    const struct tool_directory *folder = &schedule->folder;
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
    const struct tool_directory *folder = &schedule->folder;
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
    text_add(path, "%s", schedule->is_in_store ? directory : schedule->mount);
    if (!schedule->is_in_store && strcmp(directory, ".") != 0)
        text_add(path, "/%s", directory);
}

void schedule_set_path(struct schedule *schedule, const char *path)
{
    const char *directory = path;
    if (!schedule->is_in_store)
        directory = strcmp(path, schedule->mount) != 0 ? path + strlen(schedule->mount) + 1 : ".";
    const char *former = json_text(schedule->record, "directory");
    if (*former != '\0' && strcmp(former, directory) != 0)
        json_add_text(schedule->record, "former", former);
    json_add_text(schedule->record, "directory", directory);
}

// --- all schedules -------------------------------------------------------------------------------

struct visit {
    schedule_visitor *visit;
    void *context;
    const char *share_of; // NULL: all
    struct paths volumes;
    struct json_object *seen; // an interrupted move of the home has left some on two volumes
    struct text *why;
};

static bool add_key(void *keys, const struct tool_directory *folder, const char *name,
                    unsigned char type)
{
    char key[RECORD_KEY_BYTES];
    (void)folder, (void)type;
    text_copy(key, sizeof(key), name);
    key[strcspn(key, ".")] = '\0';
    if (strcmp(name + strlen(key), ".json") == 0)
        paths_add(keys, key);
    return true;
}

static bool is_in_share(const struct visit *visit, const struct schedule *schedule)
{
    const char *holder =
        paths_find_holder(&visit->volumes, json_text(schedule->record, "directory"));
    return visit->share_of == NULL ||
           strcmp(holder != NULL ? holder : schedule->mount, visit->share_of) == 0;
}

static bool visit_folder(const struct visit *visit, struct schedule *schedule)
{
    CLEANUP_PATHS struct paths keys = {.count = 0};
    if (schedule->folder.fd >= 0 && !tool_tree_visit(&schedule->folder, add_key, &keys, visit->why))
        return false;
    for (size_t i = 0; i < keys.count; i++) {
        TEXT(damage, TOOL_TREE_WHY_BYTES);
        if (json_flag(visit->seen, keys.each[i]))
            continue;
        if (visit->seen != NULL)
            json_add_flag(visit->seen, keys.each[i], true);
        schedule_select(schedule, keys.each[i]);
        if (!schedule_load(schedule, &damage))
            text_add(visit->why, "%s%s", visit->why->length > 0 ? "; " : "", damage.bytes);
        else if (schedule->record != NULL && is_in_share(visit, schedule))
            visit->visit(visit->context, schedule);
    }
    return true;
}

bool schedule_visit_own(const char *mount, schedule_visitor *visit, void *context, struct text *why)
{
    struct mount_health health = {.state = MOUNT_RUNNING};
    SCHEDULE(schedule);
    if (!schedule_open(&schedule, mount, false, false, why))
        return false;
    if (schedule.folder.fd >= 0)
        mount_health_read(mount, &health);
    if (health.state == MOUNT_JOINING) {
        text_add(why, "%s: its daemon does not answer", mount);
        return false;
    }
    schedule.is_unadopted = health.is_unadopted;
    return visit_folder(&(struct visit){visit, context, .why = why}, &schedule);
}

// A record that moves meanwhile is missed on both volumes, so the home is listed again at the end.
bool schedule_visit_store(const char *mount, schedule_visitor *visit, void *context,
                          struct text *why)
{
    STORE(store);
    SCHEDULE(schedule);
    CLEANUP_JSON struct json_object *seen = json_object_new_object();
    struct visit all = {visit, context, mount, .seen = seen, .why = why};
    TEXT(problem, STORE_WHY_BYTES);
    bool is_whole = store_open(&store, &problem) || store.count == 0;
    if (!is_whole)
        text_add(why, "%scannot read the schedules of VMs: %s", why->length > 0 ? "; " : "",
                 problem.bytes);
    schedule.is_on_copy = store.is_on_copy;
    mount_type_list_volumes(&all.volumes);
    for (size_t i = 0; i < store.count + (store.count > 1) && is_whole; i++) {
        const struct store_volume *volume = &store.volumes[i % store.count];
        schedule.is_unadopted = volume->is_on_other_lun;
        is_whole = !store_volume_counts(volume, &schedule_records) ||
                   (schedule_open(&schedule, volume->mount, true, false, why) &&
                    visit_folder(&all, &schedule));
    }
    paths_deinit(&all.volumes);
    return is_whole;
}
