// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/manifest_salvage.h"

#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/storage/backup_check.h"
#include "hypervisor/storage/restic/bands.h"

enum { SIZE_BYTES = 24 };

// A salvage takes what it can read, so a folder that fails has no names.
static int open_and_list(int parent, const char *name, struct paths *names)
{
    int folder = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    (void)paths_add_entries(names, folder, ".");
    return folder;
}

// Returns the end of its last band.
static uint64_t add_group(int parent, const char *name, struct json_object *runs)
{
    CLEANUP_PATHS struct paths bands = {.count = 0};
    uint64_t end = 0;
    CLEANUP_CLOSE int group = open_and_list(parent, name, &bands);
    for (size_t i = 0; i < bands.count; i++) {
        struct stat status;
        uint64_t offset = strtoull(bands.each[i], NULL, 10);
        if (fstatat(group, bands.each[i], &status, AT_SYMLINK_NOFOLLOW) != 0 || status.st_size == 0)
            continue;
        json_object_array_add(runs, json_object_new_uint64(offset / BAND_BYTES));
        json_object_array_add(runs, json_object_new_uint64(1));
        end = MAX(end, offset + (uint64_t)status.st_size);
    }
    return end;
}

// Returns its size. A guessed one ends with a whole band, because a short one may have been cut by
// a repair.
static uint64_t add_bands(int parent, const char *name, struct json_object *runs,
                          struct paths *warnings)
{
    CLEANUP_PATHS struct paths groups = {.count = 0};
    TEXT(warning, 2 * NAME_MAX);
    uint64_t end = BAND_BYTES + 1;
    CLEANUP_CLOSE int folder = open_and_list(parent, name, &groups);
    for (size_t i = 0; i < groups.count; i++) {
        uint64_t group_end = add_group(folder, groups.each[i], runs);
        end = MAX(end, group_end);
    }
    CLEANUP_CLOSE int file = path_beneath_open(folder, BAND_SIZE_FILE, O_RDONLY, 0);
    char digits[SIZE_BYTES] = "";
    if (file >= 0 && read(file, digits, sizeof(digits) - 1) > 0 &&
        strtoull(digits, NULL, 10) >= end)
        return strtoull(digits, NULL, 10);
    text_add(&warning,
             "the size of %s is lost, so it ends after its last known data; set the size with "
             "`truncate`",
             name);
    paths_add(warnings, warning.bytes);
    return roundup(end, BAND_BYTES);
}

struct json_object *manifest_salvage(const char *backup, struct paths *warnings)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct json_object *manifest = json_object_new_object();
    struct json_object *files = json_add_array(manifest, "files");
    CLEANUP_CLOSE int root = open_and_list(AT_FDCWD, backup, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct stat status;
        const char *name = names.each[i];
        if (!backup_includes(name))
            continue;
        bool is_small =
            fstatat(root, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(status.st_mode);
        struct json_object *file = json_append_object(files);
        json_add_text(file, "name", name);
        json_add_flag(file, "rebuilt", true);
        json_add_number(file, "size",
                        is_small ? (uint64_t)status.st_size
                                 : add_bands(root, name, json_add_array(file, "runs"), warnings));
    }
    return manifest;
}
