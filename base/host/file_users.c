// SPDX-License-Identifier: Apache-2.0
#include "base/host/file_users.h"

#include <json-c/json.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_answer.h"
#include "base/text.h"

// cron's PATH has no sbin directory.
static bool find_lunvm(struct text *path)
{
    char self[PATH_MAX] = "";
    TEXT(directories, 3 * PATH_MAX);
    const char *search = getenv("PATH");
    if (readlink("/proc/self/exe", self, sizeof(self) - 1) > 0)
        text_add(&directories, "%s:", dirname(self));
    text_add(&directories, "/usr/local/sbin:/usr/sbin:%s", search != NULL ? search : "");
    for (char *rest = directories.bytes, *directory; (directory = strsep(&rest, ":")) != NULL;) {
        text_init(path, path->bytes, path->capacity);
        text_add(path, "%s/lunvm", directory);
        if (directory[0] == '/' && access(path->bytes, X_OK) == 0)
            return true;
    }
    return false;
}

// Another volume may be suspended, and must not hold up work on this one for good.
struct json_object *file_users_ask(const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(lunvm, PATH_MAX);
    if (!find_lunvm(&lunvm) || mount_type_is_foreign(path))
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

const char *file_users_text(struct json_object *row, const char *name)
{
    const char *text = json_object_get_string(json_object_object_get(row, name));
    return text != NULL ? text : "";
}
