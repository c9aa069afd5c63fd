// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/library.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/siphash.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/library_index.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/machine_files.h"

#define LIBRARY "library"
#define FOLDER  "libraries"

enum { MEMORY_BYTES = 64 << 20 };

static const struct layout file_layout =
    LAYOUT(struct library_file,
           LAYOUT_MEMBER(struct library_file, path, LAYOUT_STRING, .is_required = true),
           LAYOUT_MEMBER(struct library_file, mode, LAYOUT_NUMBER));
const struct layout library_index_layout =
    LAYOUT(struct library_index, LAYOUT_MEMBER(struct library_index, version, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct library_index, files, LAYOUT_LIST, .item = &file_layout));

void library_index_release(struct library_index *index)
{
    layout_release(&library_index_layout, index);
}

struct record_file library_name_of(const char *path)
{
    struct record_file file;
    (void)snprintf(file.name, sizeof(file.name), "%016" PRIx64 LIBRARY_ENDING,
                   siphash24((const uint8_t[16]){0}, path, strlen(path)));
    return file;
}

bool library_is_stand_in(const char *directory, char library[PATH_MAX])
{
    const char *below = strstr(directory, VM_ID_STAND_INS);
    if (below != NULL && library != NULL)
        (void)snprintf(library, PATH_MAX, "%.*s/" LIBRARY, (int)(below - directory), directory);
    return below != NULL;
}

// --- the stand-ins -------------------------------------------------------------------------------

static bool remove_stand_in(const char *volume, const char *job_id, struct text *why)
{
    JSON_FOLDER(all);
    return json_folder_open_private(&all, volume, FOLDER, false, why) &&
           (all.descriptor < 0 ||
            path_beneath_remove_tree(all.descriptor, job_id, MACHINE_SNAPSHOTS) == 0 ||
            json_folder_fail(&all, job_id, why));
}

bool library_remove_stand_ins(const char *job_id, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    bool is_done = true;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; is_done && *job_id != '\0' && i < volumes.count; i++)
        is_done = remove_stand_in(volumes.each[i], job_id, why);
    return is_done;
}

static bool describe(const struct json_folder *stand_in, struct text *why)
{
    CLEANUP_JSON struct json_object *description = json_folder_new_value();
    json_add_number(description, "memory_bytes", MEMORY_BYTES);
    json_add_number(description, "vcpus", 1);
    json_add_text(description, "command_line", "");
    json_add_array(description, "disks");
    json_add_array(description, "cards");
    return faccessat(stand_in->descriptor, VM_DESCRIPTION, F_OK, 0) == 0 ||
           json_folder_save(stand_in, VM_DESCRIPTION, description, why);
}

static bool add_stand_in(const char *volume, const char *job_id, struct candidates *all,
                         struct text *why)
{
    JSON_FOLDER(stand_in);
    TEXT(library, PATH_MAX);
    TEXT(below, PATH_MAX);
    text_add(&library, "%s/" LIBRARY, volume);
    text_add(&below, FOLDER "/%s/" LIBRARY, job_id);
    if (access(library.bytes, F_OK) != 0 && errno == ENOENT)
        return remove_stand_in(volume, job_id, why);
    return json_folder_open_private(&stand_in, volume, below.bytes, true, why) &&
           describe(&stand_in, why) && selection_add(all, stand_in.path, why);
}

bool library_add_stand_ins(const struct job_settings *settings, struct candidates *all,
                           struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(later, 1);
    bool is_done = true;
    if (!settings->has_library)
        return library_remove_stand_ins(settings->id, why);
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++)
        is_done &= add_stand_in(volumes.each[i], settings->id, all, is_done ? why : &later);
    return is_done;
}

// --- updating one --------------------------------------------------------------------------------

struct update {
    struct json_folder source, stand_in;
    struct library_index index;
    struct paths names; // of the clones
    struct paths *skipped;
    struct text *why;
};

// A clone's modification time is its original's change time. An unchanged one is left alone, so
// that it is in no increment.
static bool update_file(struct update *update, const char *path, int original)
{
    const struct record_file file = library_name_of(path);
    struct stat wanted, found;
    if (fstat(original, &wanted) != 0)
        return json_folder_fail(&update->source, path, update->why);
    struct library_file *entry = layout_list_add(&update->index.files, &file_layout);
    layout_string_set(&entry->path, path);
    entry->mode = wanted.st_mode & ACCESSPERMS;
    paths_add(&update->names, file.name);
    if (fstatat(update->stand_in.descriptor, file.name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
        found.st_mtim.tv_sec == wanted.st_ctim.tv_sec &&
        found.st_mtim.tv_nsec == wanted.st_ctim.tv_nsec)
        return true;
    CLEANUP_CLOSE int clone =
        path_beneath_open(update->stand_in.descriptor, file.name, O_RDWR | O_CREAT | O_TRUNC, 0600);
    int result = clone < 0 ? clone : file_copy_clone(original, clone);
    errno = -result;
    return (result == 0 &&
            futimens(clone, (const struct timespec[]){wanted.st_ctim, wanted.st_ctim}) == 0) ||
           json_folder_fail(&update->source, path, update->why);
}

// `folders` gets it if it is one. What is removed meanwhile is not missed.
static bool update_entry(struct update *update, const char *path, struct paths *folders)
{
    int top = update->source.descriptor;
    CLEANUP_CLOSE int file = path_beneath_open(top, path, O_RDONLY, 0);
    if (file >= 0)
        return update_file(update, path, file);
    CLEANUP_CLOSE int folder =
        file == -ENXIO ? path_beneath_open(top, path, O_PATH | O_DIRECTORY, 0) : file;
    if (folder >= 0)
        paths_add(folders, path);
    else if (file == -ENXIO || file == -ELOOP || file == -EMLINK)
        paths_add(update->skipped, path);
    else if (file != -ENOENT)
        return json_folder_fail(&update->source, path, update->why);
    return true;
}

static bool update_folder(struct update *update, const char *path, struct paths *folders)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_CLOSE int folder =
        path_beneath_open(update->source.descriptor, *path ? path : ".", O_PATH | O_DIRECTORY, 0);
    bool is_done = paths_add_entries(&names, folder, ".") == 0 || errno == ENOENT ||
                   json_folder_fail(&update->source, path, update->why);
    for (size_t i = 0; is_done && i < names.count; i++) {
        TEXT(entry, 2 * PATH_MAX);
        text_add(&entry, "%s%s%s", path, *path != '\0' ? "/" : "", names.each[i]);
        is_done = names.each[i][0] == '.' || update_entry(update, entry.bytes, folders);
    }
    return is_done;
}

static bool remove_others(const struct update *update)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    bool is_done = json_folder_list(&update->stand_in, &names, update->why);
    for (size_t i = 0; is_done && i < names.count; i++) {
        const char *ending = strrchr(names.each[i], '.');
        if (ending != NULL && strcmp(ending, LIBRARY_ENDING) == 0 &&
            !paths_have(&update->names, names.each[i]))
            is_done = json_folder_remove(&update->stand_in, names.each[i], update->why);
    }
    return is_done;
}

bool library_open_folder(struct json_folder *folder, struct text *why)
{
    folder->descriptor = path_named_open(folder->path, O_RDONLY | O_DIRECTORY, 0);
    return folder->descriptor >= 0 || json_folder_fail(folder, "", why);
}

bool library_update(const char *stand_in, struct paths *skipped, struct text *why)
{
    struct update update = {.source.descriptor = -1,
                            .stand_in.descriptor = -1,
                            .index.version = RECORD_VERSION,
                            .skipped = skipped,
                            .why = why};
    CLEANUP_PATHS struct paths folders = {.count = 0};
    library_is_stand_in(stand_in, update.source.path);
    text_copy(update.stand_in.path, sizeof(update.stand_in.path), stand_in);
    paths_add(&folders, "");
    bool is_done =
        library_open_folder(&update.source, why) && library_open_folder(&update.stand_in, why);
    for (size_t i = 0; is_done && i < folders.count; i++)
        is_done = update_folder(&update, folders.each[i], &folders);
    CLEANUP_JSON struct json_object *index = layout_write(&library_index_layout, &update.index);
    is_done = is_done && json_folder_save(&update.stand_in, LIBRARY_INDEX, index, why) &&
              remove_others(&update);
    library_index_release(&update.index);
    paths_deinit(&update.names);
    json_folder_close(&update.source);
    json_folder_close(&update.stand_in);
    return is_done;
}
