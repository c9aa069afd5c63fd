// SPDX-License-Identifier: Apache-2.0
#include "base/host/file_users.h"

#include <limits.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_answer.h"
#include "base/host/program_find.h"
#include "base/json.h"
#include "base/text.h"

// Another volume may be suspended, and must not hold up work on this one for good.
struct json_object *file_users_ask(const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(lunvm, PATH_MAX);
    if (!program_find("lunvm", &lunvm) || mount_type_is_foreign(path))
        return json_object_new_array();
    CLEANUP_FREE char *real = realpath(path, NULL);
    const char *const arguments[] = {"timeout",   "--foreground",
                                     "--verbose", "--signal=KILL",
                                     "120",       lunvm.bytes,
                                     "users",     "--json",
                                     "--",        real != NULL ? real : path,
                                     NULL};
    mount_type_list_volumes(&volumes);
    struct json_object *rows = program_ask(arguments + (volumes.count > 1 ? 0 : 5));
    if (json_object_is_type(rows, json_type_array))
        return rows;
    json_object_put(rows);
    return NULL;
}
