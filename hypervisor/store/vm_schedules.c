// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/vm_schedules.h"

#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

void vm_schedules_name(const char *id, const char *name, char key[RECORD_KEY_BYTES])
{
    (void)snprintf(key, RECORD_KEY_BYTES, "%s-%s", id, name);
}

bool vm_schedules_find_in_trash(const char *volume, const struct persistent_id *id, bool *is_there,
                                struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(trash);
    *is_there = false;
    if (!json_folder_open_private(&trash, volume, TRASH_FOLDER, false, why) ||
        (trash.descriptor >= 0 && !json_folder_list(&trash, &names, why)))
        return false;
    for (size_t i = 0; i < names.count && !*is_there; i++) {
        const char *dash = strchr(names.each[i], '-');
        struct persistent_id found;
        TEXT(path, PATH_MAX + NAME_MAX);
        if (dash == NULL || strcmp(dash + 1, id->text) != 0)
            continue;
        text_add(&path, "%s/%s", trash.path, names.each[i]);
        errno = -persistent_id_read_path(path.bytes, &found);
        if (errno != 0 && errno != ENOENT)
            return failure_of_errno(why, path.bytes);
        *is_there = errno == 0 && strcmp(found.first, id->first) == 0;
    }
    return true;
}

// A VM that was recovered from a backup is the twin of the one that lies in the trash.
static bool is_of_other(struct json_object *record, const struct persistent_id *id)
{
    struct persistent_id found;
    return strcmp(json_text(record, "first"), id->first) != 0 ||
           (persistent_id_read_path(json_text(record, "directory"), &found) == 0 &&
            strcmp(found.text, id->text) == 0);
}

static bool forget_one(const char *volume, const char *name, const struct persistent_id *id,
                       struct text *why)
{
    RECORD(record);
    if (!record_open_on(&record, volume, &schedule_records, name, false, why))
        return false;
    record.lock = json_folder_lock(&record.folder, record_file(&record, "lock").name, true, why);
    if (record.lock < 0 || !record_reload(&record, why))
        return false;
    return (record.value != NULL && is_of_other(record.value, id)) ||
           (record_unlink(&record, why) &&
            json_folder_remove(&record.folder, record_file(&record, "lock").name, why));
}

// The home comes last, because records move there. A store without a sign has no records yet.
bool vm_schedules_forget(const struct persistent_id *id, struct text *why)
{
    STORE(store);
    TEXT(problem, STORE_WHY_BYTES);
    if (!store_open(&store, &problem))
        return *store.sign.store == '\0' || failure(why, problem.code, "%s", problem.bytes);
    for (size_t i = store.count; i-- > 0;) {
        CLEANUP_PATHS struct paths names = {.count = 0};
        const char *volume = store.volumes[i].mount;
        if (store_volume_counts(&store.volumes[i], &schedule_records) &&
            !record_list_on(volume, &schedule_records, &names, why))
            return false;
        for (size_t k = 0; k < names.count; k++) {
            if (strncmp(names.each[k], id->text, PERSISTENT_ID_BYTES - 1) == 0 &&
                !forget_one(volume, names.each[k], id, why))
                return false;
        }
    }
    return true;
}
