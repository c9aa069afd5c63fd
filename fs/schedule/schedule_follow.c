// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_follow.h"

#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/run_lock.h"
#include "fs/trees/tool_locate.h"

static bool identify_vm(const char *path, struct persistent_id *id)
{
    TEXT(description, 2 * PATH_MAX);
    text_add(&description, "%s/vm.json", path);
    return access(description.bytes, F_OK) == 0 && persistent_id_read_path(path, id) == 0;
}

static void add_volume(const char *mount, struct text *text)
{
    uint8_t uuid[16];
    if (run_lock_find(mount, uuid))
        text_add_uuid(text, uuid);
}

enum schedule_tie schedule_find_tie(const struct schedule *schedule)
{
    struct persistent_id recorded, found;
    TEXT(path, 2 * PATH_MAX);
    TEXT(volume, PERSISTENT_ID_BYTES);
    schedule_add_path(schedule, &path);
    if (!tool_locate_read(schedule->record, &recorded) ||
        (persistent_id_read_path(path.bytes, &found) == 0 &&
         strcmp(found.text, recorded.text) == 0))
        return SCHEDULE_AT_HOME;
    add_volume(schedule->store->mount, &volume);
    return strcmp(volume.bytes, json_text(schedule->record, "volume")) == 0 ? SCHEDULE_ASTRAY
                                                                            : SCHEDULE_COPIED;
}

void schedule_add_present_path(const struct schedule *schedule, struct text *path)
{
    char present[PATH_MAX];
    TEXT(former, 2 * PATH_MAX);
    schedule_add_path(schedule, &former);
    bool is_renamed =
        schedule_find_tie(schedule) == SCHEDULE_ASTRAY &&
        tool_locate_renamed(schedule->record, schedule->store->mount, former.bytes, present);
    text_add(path, "%s", is_renamed ? present : former.bytes);
}

void schedule_tie(struct schedule *schedule)
{
    struct persistent_id id;
    TEXT(path, 2 * PATH_MAX);
    TEXT(volume, PERSISTENT_ID_BYTES);
    schedule_add_path(schedule, &path);
    add_volume(schedule->store->mount, &volume);
    if (identify_vm(path.bytes, &id)) {
        tool_locate_write(schedule->record, &id);
        json_add_text(schedule->record, "volume", volume.bytes);
    } else if (schedule_find_tie(schedule) != SCHEDULE_AT_HOME) {
        json_object_object_del(schedule->record, "id");
    }
}

// --- finding -------------------------------------------------------------------------------------

// How well a schedule fits a directory; more is better.
enum fit { FIT_NONE, FIT_ASTRAY, FIT_PATH, FIT_ID };

static enum fit find_fit(const struct schedule *schedule, const char *directory,
                         const struct persistent_id *id)
{
    if (*id->text != '\0' && strcmp(json_text(schedule->record, "id"), id->text) == 0)
        return FIT_ID;
    if (strcmp(json_text(schedule->record, "directory"), directory) != 0)
        return FIT_NONE;
    return schedule_find_tie(schedule) == SCHEDULE_ASTRAY ? FIT_ASTRAY : FIT_PATH;
}

// A new schedule is stored under the hash of its path. The keys that follow that one are
// fixed too, and one may have been filled since the listing, so two commands end at the same
// record.
static bool choose_free(struct schedule *schedule, struct schedule_store *store,
                        const char *directory, const char *name, const struct persistent_id *id,
                        const char *except, struct text *why)
{
    char key[SCHEDULE_ID_BYTES];
    schedule_id_of(directory, name, key);
    for (;; schedule_id_of(key, name, key)) {
        schedule_init(schedule, store, key);
        if (!schedule_load(schedule, why))
            return false;
        if (schedule->record == NULL ||
            (strcmp(key, except) != 0 && find_fit(schedule, directory, id) >= FIT_PATH))
            return true;
        schedule_deinit(schedule);
    }
}

// `except` is the key of a schedule that does not count. A damaged one holds up no other.
static bool find_other(struct schedule *schedule, struct schedule_store *store,
                       const char *directory, const char *name, enum fit least, const char *except,
                       struct text *why)
{
    CLEANUP_PATHS struct paths keys = {.count = 0};
    struct persistent_id id = {.text = ""};
    const char *best = NULL;
    TEXT(path, 2 * PATH_MAX);
    TEXT(ignored, 1);
    text_add(&path, "%s/%s", store->mount, directory);
    persistent_id_read_path(path.bytes, &id);
    schedule_init(schedule, store, "");
    if (!schedule_store_list(store, &keys, why))
        return false;
    for (size_t i = 0; i < keys.count && least <= FIT_ID; i++) {
        schedule_init(schedule, store, keys.each[i]);
        bool is_named = strcmp(keys.each[i], except) != 0 && schedule_load(schedule, &ignored) &&
                        strcmp(json_text(schedule->record, "name"), name) == 0;
        enum fit fit = is_named ? find_fit(schedule, directory, &id) : FIT_NONE;
        if (fit >= least) {
            best = keys.each[i];
            least = fit + 1;
        }
        schedule_deinit(schedule);
    }
    if (best == NULL)
        return choose_free(schedule, store, directory, name, &id, except, why);
    schedule_init(schedule, store, best);
    return schedule_load(schedule, why);
}

bool schedule_find(struct schedule *schedule, struct schedule_store *store, const char *directory,
                   const char *name, bool takes_astray, struct text *why)
{
    return find_other(schedule, store, directory, name, takes_astray ? FIT_ASTRAY : FIT_PATH, "",
                      why);
}

bool schedule_find_by_id(struct schedule *schedule, struct schedule_store *store, const char *id,
                         const char *name, struct text *why)
{
    CLEANUP_PATHS struct paths keys = {.count = 0};
    TEXT(ignored, 1); // `list` reports a damaged schedule
    schedule_init(schedule, store, "");
    if (!schedule_store_list(store, &keys, why))
        return false;
    for (size_t i = 0; i < keys.count; i++) {
        schedule_init(schedule, store, keys.each[i]);
        if (schedule_load(schedule, &ignored) &&
            strcmp(json_text(schedule->record, "name"), name) == 0 &&
            strcmp(json_text(schedule->record, "id"), id) == 0)
            break;
        schedule_deinit(schedule);
    }
    return true;
}

// --- moving --------------------------------------------------------------------------------------

static bool copy_record(const struct schedule *schedule, struct schedule_store *store,
                        const char *directory, struct text *why)
{
    struct schedule copy;
    bool is_same_store = strcmp(store->mount, schedule->store->mount) == 0;
    bool is_done = find_other(&copy, store, directory, json_text(schedule->record, "name"),
                              FIT_PATH, is_same_store ? schedule->id : "", why) &&
                   schedule_lock(&copy, why) && schedule_load(&copy, why);
    // An interrupted move has made this one, and it may have taken snapshots since.
    bool is_copied = strcmp(json_text(copy.record, "moved_from"), schedule->id) == 0 &&
                     json_number(copy.record, "added") == json_number(schedule->record, "added");
    if (is_done && !is_copied) {
        json_object_put(copy.record);
        copy.record = json_object_get(schedule->record);
        json_add_text(copy.record, "directory", directory);
        json_add_text(copy.record, "moved_from", schedule->id);
        json_add_number(copy.record, "last_attempt", 0); // it may have missed its directory
        schedule_tie(&copy);
        is_done = schedule_save(&copy, why);
    }
    schedule_deinit(&copy);
    return is_done;
}

bool schedule_move(struct schedule *schedule, const char *path, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct schedule_store store;
    mount_type_list_volumes(&volumes);
    const char *mount = paths_find_holder(&volumes, path);
    if (mount == NULL) {
        text_add(why, "%s is not on a lunfs volume", path);
        return false;
    }
    const char *directory = path[strlen(mount)] != '\0' ? path + strlen(mount) + 1 : ".";
    bool is_done = schedule_store_open(&store, mount, true, why) &&
                   (schedule->lock >= 0 || schedule_lock(schedule, why)) &&
                   schedule_load(schedule, why) &&
                   (schedule->record == NULL || copy_record(schedule, &store, directory, why)) &&
                   schedule_remove(schedule, why);
    schedule_store_close(&store);
    return is_done;
}

static bool gather_one(struct schedule *schedule, const char *path, const struct persistent_id *id,
                       struct text *why)
{
    struct persistent_id recorded;
    TEXT(own, 2 * PATH_MAX);
    schedule_add_path(schedule, &own);
    bool is_here = strcmp(own.bytes, path) == 0;
    if (tool_locate_read(schedule->record, &recorded))
        return is_here || !tool_locate_is_same(&recorded, id) ||
               schedule_find_tie(schedule) != SCHEDULE_ASTRAY || schedule_move(schedule, path, why);
    if (!is_here)
        return true;
    if (!schedule_lock(schedule, why) || !schedule_load(schedule, why))
        return false;
    if (schedule->record == NULL)
        return true;
    schedule_tie(schedule);
    return schedule_save(schedule, why);
}

static bool gather_from(const char *mount, const char *path, const struct persistent_id *id,
                        struct text *why)
{
    struct schedule_store store;
    CLEANUP_PATHS struct paths keys = {.count = 0};
    TEXT(ignored, 1); // `list` reports a damaged schedule
    bool is_done =
        schedule_store_open(&store, mount, false, why) && schedule_store_list(&store, &keys, why);
    for (size_t i = 0; i < keys.count && is_done; i++) {
        struct schedule schedule;
        schedule_init(&schedule, &store, keys.each[i]);
        if (schedule_load(&schedule, &ignored) && schedule.record != NULL)
            is_done = gather_one(&schedule, path, id, why);
        schedule_deinit(&schedule);
    }
    schedule_store_close(&store);
    return is_done;
}

bool schedule_gather(const char *path, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct persistent_id id;
    bool is_done = true;
    if (identify_vm(path, &id))
        mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count && is_done; i++)
        is_done = gather_from(volumes.each[i], path, &id, why);
    return is_done;
}
