// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_locate.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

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

struct wanted {
    const struct persistent_id *id; // any `first` will do if this has none
    const char *skipped;            // NULL, or a folder
    struct json_object *all;        // with this, none is wanted, and each is noted
};

static void add_key(struct text *key, const struct persistent_id *id)
{
    text_add(key, "%s %s", id->text, id->first);
}

static bool is_wanted(const struct wanted *wanted, const struct persistent_id *id)
{
    return *wanted->id->first != '\0' ? tool_locate_is_same(id, wanted->id)
                                      : strcmp(id->text, wanted->id->text) == 0;
}

// Looks at the subdirectories of `folder`. Those that have some of their own go to `pending`.
static bool find_in(const char *folder, const struct wanted *wanted, struct paths *pending,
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
        if (is_found || below.truncated ||
            (wanted->skipped != NULL && path_is_below(below.bytes, wanted->skipped)) ||
            lstat(below.bytes, &status) != 0 || status.st_dev != top.st_dev ||
            persistent_id_read_path(below.bytes, &each) != 0)
            continue;
        TEXT(key, PERSISTENT_ID_VALUE_BYTES + 1);
        add_key(&key, &each);
        if (wanted->all != NULL)
            json_add_text(wanted->all, key.bytes, below.bytes);
        else
            is_found = is_wanted(wanted, &each);
        if (is_found)
            text_copy(path, PATH_MAX, below.bytes);
        else if (pending != NULL && status.st_nlink != 2)
            paths_add(pending, below.bytes);
    }
    free((void *)entries);
    return is_found;
}

// On the volume `mount`, or on all if that is NULL.
static bool find_anywhere(const struct wanted *wanted, const char *mount, char path[PATH_MAX])
{
    CLEANUP_PATHS struct paths pending = {.count = 0};
    if (mount != NULL)
        paths_add(&pending, mount);
    else
        mount_type_list_volumes(&pending);
    for (size_t i = 0; i < pending.count; i++) {
        if (find_in(pending.each[i], wanted, &pending, path))
            return true;
    }
    return false;
}

struct json_object *tool_locate_all(void)
{
    const struct wanted wanted = {.all = json_object_new_object()};
    char path[PATH_MAX];
    find_anywhere(&wanted, NULL, path);
    return wanted.all;
}

const char *tool_locate_look_up(struct json_object *all, const struct persistent_id *id)
{
    TEXT(key, PERSISTENT_ID_VALUE_BYTES + 1);
    add_key(&key, id);
    return json_string(all, key.bytes);
}

bool tool_locate_renamed(struct json_object *record, const char *mount, const char *former,
                         char path[PATH_MAX])
{
    struct persistent_id id;
    const struct wanted wanted = {.id = &id};
    char folder[PATH_MAX];
    text_copy(folder, sizeof(folder), former);
    if (!tool_locate_read(record, &id) ||
        !(find_in(dirname(folder), &wanted, NULL, path) || find_anywhere(&wanted, mount, path)))
        return false;
    TEXT(description, 2 * PATH_MAX);
    text_add(&description, "%s/vm.json", path);
    return access(description.bytes, F_OK) == 0;
}

bool tool_locate(const struct persistent_id *id, const char *former, char path[PATH_MAX],
                 struct text *why)
{
    const struct wanted wanted = {.id = id};
    char folder[PATH_MAX];
    text_copy(folder, sizeof(folder), former);
    if (find_in(dirname(folder), &wanted, NULL, path) || find_anywhere(&wanted, NULL, path))
        return true;
    text_add(why, "%s: it was deleted, or moved to a volume that is not mounted here", former);
    return false;
}

// One search misses a directory that is renamed or moved meanwhile.
bool tool_locate_is_outside(const char *id, const char *folder)
{
    enum { SEARCHES = 2 };
    struct persistent_id any = {.first = ""};
    char path[PATH_MAX];
    bool is_found = false;
    text_copy(any.text, sizeof(any.text), id);
    for (int i = 0; i < SEARCHES && !is_found; i++)
        is_found = find_anywhere(&(struct wanted){.id = &any, .skipped = folder}, NULL, path);
    return is_found;
}
