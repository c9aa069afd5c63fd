// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/annex/annex_holders.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/persistent_id.h"

#define SNAPSHOTS ".snapshots"

// The members of `holders` are named DIRECTORY_ID, DIRECTORY_ID/SNAPSHOT_ID, and by an annex's
// path.
enum { PARENT_KEY_BYTES = PERSISTENT_ID_BYTES, ANNEX_KEY_BYTES = 2 * PERSISTENT_ID_BYTES };

// Adds paths, without the folders of snapshots. `type` is a DT_* value. A folder that is
// missing is empty. 0 or -errno.
static int list(const char *folder, unsigned char type, struct paths *found)
{
    struct dirent **entries = NULL;
    int count = scandir(folder, &entries, NULL, alphasort);
    if (count < 0)
        return errno == ENOENT ? 0 : -errno;
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/%s", folder, name);
        if (entries[i]->d_type == type && !path.truncated && strcmp(name, ".") != 0 &&
            strcmp(name, "..") != 0 && strcmp(name, SNAPSHOTS) != 0)
            paths_add(found, path.bytes);
        free(entries[i]);
    }
    free((void *)entries);
    return 0;
}

// The entries of the subfolders of `top`/`name`.
static int list_second_level(const char *top, const char *name, unsigned char type,
                             struct paths *found)
{
    CLEANUP_PATHS struct paths subfolders = {.count = 0};
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%s/%s", top, name);
    int result = list(folder.bytes, DT_DIR, &subfolders);
    for (size_t i = 0; i < subfolders.count; i++)
        result = list(subfolders.each[i], type, found) ?: result;
    return result;
}

int annex_list_on(const char *mount, struct paths *annexes)
{
    return list_second_level(mount, ANNEX_FOLDER, DT_DIR, annexes);
}

// `path` is that of an annex, or of a file in it.
static bool make_key(const char *path, char *key, size_t bytes)
{
    const char *folder = strstr(path, "/" ANNEX_FOLDER "/");
    if (folder != NULL)
        text_copy(key, bytes, folder + strlen("/" ANNEX_FOLDER "/"));
    return folder != NULL;
}

static void note_annex(struct json_object *holders, const char *path, const char *directory)
{
    char key[ANNEX_KEY_BYTES];
    if (make_key(path, key, PARENT_KEY_BYTES))
        json_add_text(holders, key, directory);
    if (!make_key(path, key, ANNEX_KEY_BYTES))
        return;
    json_add_text(holders, key, directory);
    TEXT(whole, PATH_MAX);
    text_add(&whole, "%.*s/" ANNEX_FOLDER "/%s", (int)(strstr(path, "/" ANNEX_FOLDER "/") - path),
             path, key);
    json_add_text(holders, whole.bytes, directory);
}

// The links count too, since a copy of a volume has no records of its own until it is adopted.
void annex_holders_note(struct json_object *holders, const char *directory)
{
    CLEANUP_PATHS struct paths annexes = {.count = 0};
    CLEANUP_PATHS struct paths links = {.count = 0};
    struct persistent_id id;
    CLEANUP_CLOSE int folder = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (folder >= 0 && persistent_id_read(folder, &id) == 0)
        json_add_text(holders, id.text, directory);
    if (folder < 0 || !annex_is_used(folder))
        return;
    annex_list_recorded(folder, &annexes);
    for (size_t i = 0; i < annexes.count; i++)
        note_annex(holders, annexes.each[i], directory);
    list_second_level(directory, SNAPSHOTS, DT_LNK, &links);
    for (size_t i = 0; i < links.count; i++) {
        char target[PATH_MAX] = "";
        if (readlink(links.each[i], target, sizeof(target) - 1) > 0 &&
            annex_holders_find(holders, target) == NULL)
            note_annex(holders, target, directory);
    }
}

void annex_holders_note_all(struct json_object *holders)
{
    CLEANUP_PATHS struct paths pending = {.count = 0};
    mount_type_list_volumes(&pending);
    for (size_t i = 0; i < pending.count; i++) {
        if (mount_type_is_foreign(pending.each[i]))
            continue;
        annex_holders_note(holders, pending.each[i]);
        list(pending.each[i], DT_DIR, &pending);
    }
}

const char *annex_holders_find(struct json_object *holders, const char *annex)
{
    char key[ANNEX_KEY_BYTES];
    return make_key(annex, key, sizeof(key)) ? json_string(holders, key) : NULL;
}

bool annex_holders_use_path(struct json_object *holders, const char *annex)
{
    return json_string(holders, annex) != NULL;
}

const char *annex_holders_find_of_parent(struct json_object *holders, const char *annex)
{
    char key[PARENT_KEY_BYTES];
    return make_key(annex, key, sizeof(key)) ? json_string(holders, key) : NULL;
}
