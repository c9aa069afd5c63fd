// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/schedule_find.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/node_names.h"
#include "fs/protocol/run_lock.h"
#include "fs/trees/tool_locate.h"

enum { HASH_BYTES = 33 };

// --- a schedule's directory ----------------------------------------------------------------------

bool schedule_identify_vm(const char *path, struct persistent_id *id)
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

static bool is_at(const char *path, const struct persistent_id *id)
{
    struct persistent_id found;
    return persistent_id_read_path(path, &found) == 0 && tool_locate_is_same(&found, id);
}

static bool has_id_at_its_path(const struct schedule *schedule)
{
    struct persistent_id found;
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    return persistent_id_read_path(path.bytes, &found) == 0 &&
           strcmp(found.text, json_text(schedule->record, "id")) == 0;
}

bool schedule_is_at_its_path(const struct schedule *schedule)
{
    struct persistent_id id;
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    return !tool_locate_read(schedule->record, &id) || is_at(path.bytes, &id);
}

bool schedule_is_copied(const struct schedule *schedule)
{
    TEXT(volume, PERSISTENT_ID_BYTES);
    if (*json_text(schedule->record, "id") == '\0' || has_id_at_its_path(schedule))
        return false;
    if (schedule->is_in_store)
        return schedule->is_on_copy;
    add_volume(schedule->mount, &volume);
    return strcmp(volume.bytes, json_text(schedule->record, "volume")) != 0;
}

static bool is_in_trash(const char *volume, const struct persistent_id *id)
{
    bool is_there;
    TEXT(ignored, 1); // the VM is then reported as lost
    return vm_schedules_find_in_trash(volume, id, &is_there, &ignored) && is_there;
}

// One walk serves all records, of which an emptied volume leaves many with old paths.
static bool search(struct schedule *schedule, const struct persistent_id *id, char path[PATH_MAX])
{
    if (schedule->index == NULL)
        schedule->index = tool_locate_all();
    const char *found = tool_locate_look_up(schedule->index, id);
    if (found == NULL || !is_at(found, id))
        return false;
    text_copy(path, PATH_MAX, found);
    return true;
}

// The trash comes first, because a new VM can be given the ID and the path of a deleted one.
enum schedule_place schedule_locate(struct schedule *schedule, bool is_thorough,
                                    char path[PATH_MAX])
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct persistent_id id;
    TEXT(recorded, PATH_MAX);
    TEXT(ignored, 1); // the result says that it is lost
    schedule_add_path(schedule, &recorded);
    text_copy(path, PATH_MAX, recorded.bytes);
    if (schedule->is_unadopted)
        return SCHEDULE_COPIED;
    if (!tool_locate_read(schedule->record, &id) || is_at(path, &id))
        return SCHEDULE_PRESENT;
    if (schedule_is_copied(schedule))
        return SCHEDULE_COPIED;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (is_in_trash(volumes.each[i], &id))
            return schedule->is_due && search(schedule, &id, path) ? SCHEDULE_PRESENT
                                                                   : SCHEDULE_ELSEWHERE;
    }
    if (has_id_at_its_path(schedule) || search(schedule, &id, path))
        return SCHEDULE_PRESENT;
    if (paths_find_holder(&volumes, path) == NULL)
        return SCHEDULE_ELSEWHERE;
    return is_thorough && tool_locate(&id, recorded.bytes, path, &ignored) ? SCHEDULE_PRESENT
                                                                           : SCHEDULE_LOST;
}

void schedule_tie(struct schedule *schedule)
{
    struct persistent_id id;
    TEXT(path, 2 * PATH_MAX);
    TEXT(volume, PERSISTENT_ID_BYTES);
    schedule_add_path(schedule, &path);
    bool is_vm = schedule_identify_vm(path.bytes, &id);
    if (schedule->is_in_store) {
        if (is_vm && strcmp(id.text, json_text(schedule->record, "id")) == 0)
            tool_locate_write(schedule->record, &id);
    } else if (is_vm) {
        add_volume(schedule->mount, &volume);
        tool_locate_write(schedule->record, &id);
        json_add_text(schedule->record, "volume", volume.bytes);
    } else if (!has_id_at_its_path(schedule)) {
        json_object_object_del(schedule->record, "id");
    }
}

// --- a directory's schedule ----------------------------------------------------------------------

// How well a schedule fits a directory; more is better.
enum fit { FIT_NONE, FIT_ASTRAY, FIT_PATH, FIT_ID };

struct choice {
    const struct schedule_wish *wish;
    struct persistent_id id; // of the directory, or the one that is wished for
    bool is_vm;
    bool is_key_taken; // the store has a record of that ID and name
    enum fit fit;
    char mount[PATH_MAX], key[RECORD_KEY_BYTES];
    bool is_in_store;
};

// After a forced promotion, both the source and its replica are VMs.
static bool is_of_other_vm(const struct choice *choice, const char *path,
                           const struct persistent_id *recorded)
{
    struct persistent_id found;
    return *choice->wish->id == '\0' && schedule_identify_vm(path, &found) &&
           tool_locate_is_same(&found, recorded);
}

// A replica has the ID of its source, but not its schedules.
static enum fit find_fit(const struct choice *choice, const struct schedule *schedule)
{
    struct persistent_id recorded;
    TEXT(path, 2 * PATH_MAX);
    schedule_add_path(schedule, &path);
    bool is_tied = tool_locate_read(schedule->record, &recorded);
    if (strcmp(json_text(schedule->record, "name"), choice->wish->name) != 0)
        return FIT_NONE;
    if (is_tied && strcmp(recorded.text, choice->id.text) == 0 &&
        (strcmp(recorded.first, choice->id.first) == 0 ||
         (choice->is_vm && !is_of_other_vm(choice, path.bytes, &recorded))))
        return FIT_ID;
    if (*choice->wish->id != '\0' || strcmp(path.bytes, choice->wish->path) != 0)
        return FIT_NONE;
    if (!is_tied || has_id_at_its_path(schedule) ||
        (!schedule->is_in_store && schedule_is_copied(schedule)))
        return FIT_PATH;
    return choice->wish->adds ? FIT_NONE : FIT_ASTRAY;
}

static void consider(void *context, struct schedule *schedule)
{
    struct choice *choice = context;
    enum fit fit = find_fit(choice, schedule);
    if (fit <= choice->fit)
        return;
    choice->fit = fit;
    choice->is_in_store = schedule->is_in_store;
    text_copy(choice->mount, sizeof(choice->mount), schedule->mount);
    text_copy(choice->key, sizeof(choice->key), schedule->key);
}

// The schedule of a VM in the trash waits for its return, unless its ID is named.
static void consider_if_listed(void *context, struct schedule *schedule)
{
    char path[PATH_MAX];
    if (find_fit(context, schedule) != FIT_NONE &&
        schedule_locate(schedule, false, path) != SCHEDULE_ELSEWHERE)
        consider(context, schedule);
}

// A directory that is no VM must not depend on the store, although it may once have been one.
static bool consider_by_id(struct choice *choice, struct text *why)
{
    char key[RECORD_KEY_BYTES];
    RECORD(record);
    SCHEDULE(schedule);
    TEXT(ignored, 1); // see above
    vm_schedules_name(choice->id.text, choice->wish->name, key);
    if (!record_find(&record, &schedule_records, key, choice->is_vm ? why : &ignored))
        return !choice->is_vm;
    schedule.is_in_store = true;
    schedule.record = json_object_get(record.value);
    text_copy(schedule.mount, sizeof(schedule.mount), record.volume);
    text_copy(schedule.key, sizeof(schedule.key), key);
    choice->is_key_taken = schedule.record != NULL;
    if (schedule.record != NULL)
        consider(choice, &schedule);
    return true;
}

// A damaged schedule, which `list` reports, holds up no other.
static bool choose(struct choice *choice, struct text *why)
{
    const struct schedule_wish *wish = choice->wish;
    TEXT(problem, TOOL_TREE_WHY_BYTES);
    if (*choice->id.text != '\0' && !consider_by_id(choice, why))
        return false;
    bool is_read = choice->fit == FIT_ID ||
                   (schedule_visit_own(wish->mount, consider, choice, &problem) &&
                    (choice->fit != FIT_NONE || wish->adds ||
                     schedule_visit_store(NULL, consider_if_listed, choice, &problem)));
    if (!is_read)
        text_add(why, "%s", problem.bytes);
    return is_read;
}

static void hash(const char *directory, const char *name, char key[HASH_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    TEXT(both, PATH_MAX + NAME_MAX + 2);
    text_add(&both, "%s/%s", name, directory);
    SHA256((const uint8_t *)both.bytes, both.length, digest);
    for (size_t i = 0; i < HASH_BYTES / 2; i++)
        (void)snprintf(key + 2 * i, 3, "%02x", digest[i]);
}

// A new schedule is stored under the hash of its path. The keys that follow that one are
// fixed too, and one may have been filled since the listing, so two commands end at the same
// record.
static bool take_free(struct schedule *schedule, const struct choice *choice, struct text *why)
{
    const struct schedule_wish *wish = choice->wish;
    const char *rest = wish->path + strlen(wish->mount);
    char key[HASH_BYTES];
    if (!schedule_open(schedule, wish->mount, false, true, why))
        return false;
    for (hash(*rest != '\0' ? rest + 1 : ".", wish->name, key);; hash(key, wish->name, key)) {
        schedule_select(schedule, key);
        if (!schedule_lock(schedule, why) || !schedule_load(schedule, why))
            return false;
        if (schedule->record == NULL || find_fit(choice, schedule) >= FIT_PATH)
            return true;
    }
}

bool schedule_volume_is_upgraded(const char *path)
{
    char older[NODE_NAME_BYTES];
    return getxattr(path, OLDER_MEMBER_NAME, older, sizeof(older)) == 0;
}

bool schedule_take(struct schedule *schedule, const struct schedule_wish *wish, struct text *why)
{
    struct choice choice = {.wish = wish, .is_vm = true};
    text_copy(choice.id.text, sizeof(choice.id.text), wish->id);
    if (*wish->id == '\0' && !(choice.is_vm = schedule_identify_vm(wish->path, &choice.id)))
        (void)persistent_id_read_path(wish->path, &choice.id); // or it is gone
    if (!choose(&choice, why))
        return false;
    if (choice.fit == FIT_NONE && !wish->adds)
        return true;
    if (choice.fit == FIT_NONE)
        return choice.is_vm && !choice.is_key_taken && schedule_volume_is_upgraded(wish->path)
                   ? schedule_take_in_store(schedule, choice.id.text, wish->name, why)
                   : take_free(schedule, &choice, why);
    if (!schedule_open(schedule, choice.mount, choice.is_in_store, false, why))
        return false;
    schedule_select(schedule, choice.key);
    if (!schedule_lock(schedule, why) || !schedule_load(schedule, why))
        return false;
    if (schedule->record != NULL && find_fit(&choice, schedule) != FIT_NONE)
        return true;
    text_add(why, "another command has just changed the schedule; try again");
    return false;
}
