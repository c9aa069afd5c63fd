// SPDX-License-Identifier: Apache-2.0
// Makes a library of a restored stand-in.
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/backup/library_index.h"

// The index has come from a place, so its paths must not lead out, nor its modes grant anything.
static bool put_back(const struct json_folder *from, const struct json_folder *to,
                     const struct library_file *entry, struct text *why)
{
    const struct record_file file = library_name_of(entry->path);
    const char *name = basename(entry->path);
    TEXT(below, PATH_MAX);
    text_add(&below, "%.*s", name > entry->path ? (int)(name - entry->path - 1) : 0, entry->path);
    if (*entry->path == '/' || *entry->path == '.' || strstr(entry->path, "/.") != NULL) {
        text_fail(why, CODE_BACKUP, "the backup of the library has the invalid path '%.200s'",
                  entry->path);
        return false;
    }
    CLEANUP_CLOSE int folder = below.length > 0
                                   ? path_named_open_folder(to->path, below.bytes, true)
                                   : fcntl(to->descriptor, F_DUPFD_CLOEXEC, 0);
    return (folder >= 0 && fchmodat(from->descriptor, file.name, entry->mode & 0644, 0) == 0 &&
            renameat(from->descriptor, file.name, folder, name) == 0) ||
           json_folder_fail(to, entry->path, why);
}

// The stand-in's files go out of the way first, because the library may have such names too.
bool library_unpack(const char *directory, struct text *why)
{
    __attribute__((cleanup(library_index_release))) struct library_index index = {.version = 0};
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_JSON struct json_object *stored = NULL;
    JSON_FOLDER(top);
    JSON_FOLDER(aside);
    text_copy(top.path, sizeof(top.path), directory);
    bool is_done = library_open_folder(&top, why) && json_folder_list(&top, &names, why) &&
                   json_folder_load(&top, LIBRARY_INDEX, &stored, why) &&
                   layout_read(&library_index_layout, stored, &index, why) &&
                   json_folder_open(&aside, &top, LIBRARY_ENDING, true, why);
    for (size_t i = 0; is_done && i < names.count; i++)
        is_done = renameat(top.descriptor, names.each[i], aside.descriptor, names.each[i]) == 0 ||
                  json_folder_fail(&top, names.each[i], why);
    for (size_t i = 0; is_done && i < index.files.count; i++)
        is_done = put_back(&aside, &top, (const struct library_file *)index.files.items + i, why);
    return is_done && (path_beneath_remove_tree(top.descriptor, LIBRARY_ENDING, NULL) == 0 ||
                       json_folder_fail(&top, LIBRARY_ENDING, why));
}
