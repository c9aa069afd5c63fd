// SPDX-License-Identifier: Apache-2.0
#include "base/host/file_users.h"

#include <json-c/json.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/program_answer.h"
#include "base/text.h"

static bool has_lunvm(void)
{
    const char *search = getenv("PATH");
    for (const char *next = search != NULL ? search : "/bin:/usr/bin"; *next != '\0';) {
        int length = (int)strcspn(next, ":");
        TEXT(path, PATH_MAX);
        text_add(&path, "%.*s/lunvm", length, next);
        if (access(path.bytes, X_OK) == 0)
            return true;
        next += length + (next[length] == ':');
    }
    return false;
}

struct json_object *file_users_ask(const char *path)
{
    if (!has_lunvm() || mount_type_is_foreign(path))
        return json_object_new_array();
    CLEANUP_FREE char *real = realpath(path, NULL);
    const char *const arguments[] = {
        "lunvm", "users", "--json", "--same-volume", "--", real != NULL ? real : path, NULL};
    struct json_object *rows = program_ask(arguments);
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
