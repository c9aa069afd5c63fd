// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_locate.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"

bool tool_locate_read(struct json_object *record, struct persistent_id *id)
{
    text_copy(id->text, sizeof(id->text), json_text(record, "id"));
    text_copy(id->first, sizeof(id->first), json_text(record, "first"));
    return *id->text != '\0';
}

void tool_locate_write(struct json_object *record, const struct persistent_id *id)
{
    json_add_text(record, "id", id->text);
    json_add_text(record, "first", id->first);
}

bool tool_locate_is_same(const struct persistent_id *one, const struct persistent_id *other)
{
    return strcmp(one->text, other->text) == 0 && strcmp(one->first, other->first) == 0;
}

// A file is not even looked at: that would take its lock from the node that writes it.
static int is_candidate(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && entry->d_type == DT_DIR;
}

// Looks at the subdirectories of `folder`. Those that have some of their own go to `pending`.
static bool find_in(const char *folder, const struct persistent_id *id, struct paths *pending,
                    char path[PATH_MAX])
{
    struct dirent **entries = NULL;
    struct stat top;
    bool is_found = false;
    int count = stat(folder, &top) == 0 ? scandir(folder, &entries, is_candidate, NULL) : -1;
    for (int i = 0; i < count; i++) {
        struct persistent_id each;
        struct stat status;
        TEXT(below, PATH_MAX);
        text_add(&below, "%s/%s", folder, entries[i]->d_name);
        free(entries[i]);
        if (is_found || below.truncated || lstat(below.bytes, &status) != 0 ||
            status.st_dev != top.st_dev || persistent_id_read_path(below.bytes, &each) != 0)
            continue;
        is_found = tool_locate_is_same(&each, id);
        if (is_found)
            text_copy(path, PATH_MAX, below.bytes);
        else if (pending != NULL && status.st_nlink != 2)
            paths_add(pending, below.bytes);
    }
    free((void *)entries);
    return is_found;
}

bool tool_locate(const struct persistent_id *id, const char *former, char path[PATH_MAX],
                 struct text *why)
{
    CLEANUP_PATHS struct paths pending = {.count = 0};
    char folder[PATH_MAX];
    text_copy(folder, sizeof(folder), former);
    if (find_in(dirname(folder), id, NULL, path))
        return true;
    mount_type_list_volumes(&pending);
    for (size_t i = 0; i < pending.count; i++) {
        if (find_in(pending.each[i], id, &pending, path))
            return true;
    }
    text_add(why, "%s: it was deleted, or moved to a volume that is not mounted here", former);
    return false;
}
