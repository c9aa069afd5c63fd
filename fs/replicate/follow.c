// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/follow.h"

#include <string.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "fs/replicate/replicated.h"
#include "fs/trees/tool_locate.h"

// An interrupted move has left the job on both volumes.
static bool take_over(struct replicated *from, struct replicated *to, unsigned timeout_s)
{
    if (!replicated_lock(from, timeout_s) || !replicated_lock(to, timeout_s))
        return false;
    if (replicated_is(from, ROLE_NONE))
        return true;
    if (replicated_is(to, ROLE_NONE)) {
        json_object_put(to->record);
        to->record = json_object_get(from->record);
        replicated_set(to, "attempt_time", NULL); // it may have missed its directory
    }
    return replicated_save(to) && replicated_forget(from);
}

static bool gather_from(const char *mount, struct replicated *to, unsigned timeout_s)
{
    CLEANUP_JSON struct json_object *records = replicated_list(mount, to->why);
    for (size_t i = 0; i < json_length(records); i++) {
        struct json_object *record = json_at(records, i);
        struct persistent_id id;
        REPLICATED(from, to->why);
        if (tool_locate_read(record, &id) && tool_locate_is_same(&id, &to->id) &&
            !replicated_is_copied(record))
            return replicated_open_listed(&from, mount, record) && take_over(&from, to, timeout_s);
    }
    return records != NULL;
}

bool follow_gather(const char *path, unsigned timeout_s, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    REPLICATED(to, why);
    if (!replicated_open(&to, path))
        return false;
    if (!replicated_is_settled(&to) && !(replicated_lock(&to, timeout_s) && replicated_save(&to)))
        return false;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (strcmp(volumes.each[i], to.volume.name) != 0 &&
            !gather_from(volumes.each[i], &to, timeout_s))
            return false;
    }
    return true;
}
