// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/copying/directory_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/copying/snapshots_copy.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { DEPTH_MAX = 64 };

struct copied_file {
    char *name;        // below the stage
    int base;          // a file on the source's volume that has what the copy has; or -1
    struct stat found; // the source, at that time
};

struct round {
    struct directory_copy *copy;
    bool is_at_rest;
    struct text *below; // the entry at hand
};

void directory_copy_deinit(struct directory_copy *copy)
{
    for (size_t i = 0; i < copy->count; i++) {
        cleanup_close_descriptor(&copy->files[i].base);
        free(copy->files[i].name);
    }
    free(copy->files);
    copy->files = NULL;
    copy->count = 0;
}

// --- one file ------------------------------------------------------------------------------------

static struct copied_file *find_file(struct directory_copy *copy, const char *name)
{
    for (size_t i = 0; i < copy->count; i++) {
        if (strcmp(copy->files[i].name, name) == 0)
            return &copy->files[i];
    }
    copy->files = memory_resize(copy->files, copy->count + 1, sizeof(*copy->files));
    copy->files[copy->count] = (struct copied_file){.name = strdup(name), .base = -1};
    return &copy->files[copy->count++];
}

static int make_clone(int folder, int file)
{
    struct draft draft;
    draft_init(&draft, folder, ".", ".partial");
    int clone = draft_open(&draft);
    draft_discard(&draft);
    int result = clone >= 0 ? file_copy_clone(file, clone) : clone;
    if (result == 0)
        return clone;
    cleanup_close_descriptor(&clone);
    return result;
}

// What an earlier command has left is of an unknown moment, so the copy begins at a snapshot.
static int open_copy(const struct round *round, struct copied_file *file, int source, int folder,
                     const char *name)
{
    int to = file->base >= 0 ? path_beneath_open(folder, name, O_RDWR, 0) : -1;
    if (to >= 0)
        return to;
    cleanup_close_descriptor(&file->base);
    *file = (struct copied_file){.name = file->name, .base = -1};
    int result = path_beneath_remove_tree(folder, name, MACHINE_SNAPSHOTS);
    to = result == 0 ? path_beneath_open(folder, name, O_RDWR | O_CREAT | O_EXCL, 0600) : result;
    struct copied_pair base = snapshots_copy_find_base(round->copy->snapshots, file->name, source);
    if (to >= 0 && base.to >= 0 && file_copy_clone(base.to, to) == 0) {
        file->base = base.from;
        base.from = -1;
    }
    copied_pair_close(&base);
    return to;
}

// `home` is the source's directory.
static int copy_file(const struct round *round, int home, int from, int folder, const char *name)
{
    struct copier *copier = round->copy->snapshots->copier;
    struct copied_file *file = find_file(round->copy, round->below->bytes);
    struct stat found;
    // Its extent map must show every write.
    if (fstat(from, &found) != 0 || (round->is_at_rest && fsync(from) != 0))
        return -errno;
    if (found.st_dev != file->found.st_dev) {
        cleanup_close_descriptor(&file->base);
        file->base = -1;
    }
    CLEANUP_CLOSE int clone = round->is_at_rest ? -1 : make_clone(home, from);
    if (clone < 0 && !round->is_at_rest)
        return clone;
    int source = clone >= 0 ? clone : from;
    CLEANUP_CLOSE int to = open_copy(round, file, source, folder, name);
    progress_begin(&copier->progress, file->name, "B");
    int result = to >= 0 ? file_copy(copier, file->base, source, to) : to;
    if (result == 0 && (found.st_ino != file->found.st_ino ||
                        memcmp(&found.st_ctim, &file->found.st_ctim, sizeof(found.st_ctim)) != 0))
        result = file_copy_attributes(from, to);
    if (result == 0 && futimens(to, (const struct timespec[]){found.st_atim, found.st_mtim}) != 0)
        result = -errno;
    cleanup_close_descriptor(&file->base);
    file->base = result == 0 ? clone : -1;
    file->found = found;
    clone = result == 0 ? -1 : clone;
    return result;
}

// --- the directory -------------------------------------------------------------------------------

// The lock files and drafts of other commands, and the stand-ins of disks on other storage, mean
// nothing elsewhere.
static bool is_skipped(const struct directory_copy *copy, const char *name)
{
    for (const char *const *skipped = copy->skipped; *skipped != NULL; skipped++) {
        if (strcmp(*skipped, name) == 0)
            return true;
    }
    const char *ending = strrchr(name, '.');
    return strcmp(name, MACHINE_SNAPSHOTS) == 0 ||
           strncmp(name, ".foreign-", strlen(".foreign-")) == 0 ||
           (*name == '.' && (strcmp(ending, ".partial") == 0 || strcmp(ending, ".spare") == 0 ||
                             strncmp(ending, ".clone-", strlen(".clone-")) == 0));
}

static bool is_added(const struct directory_copy *copy, const char *name)
{
    json_object_object_foreach(copy->added, path, added)
    {
        (void)path;
        if (strcmp(json_object_get_string(added), name) == 0)
            return true;
    }
    return false;
}

static int remove_surplus(const struct round *round, int to, const struct paths *wanted,
                          unsigned depth)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    int result = snapshots_copy_list(to, &names);
    for (size_t i = 0; i < names.count && result == 0; i++) {
        const char *name = names.each[i];
        if (!paths_have(wanted, name) &&
            (depth > 0 || !(is_skipped(round->copy, name) || is_added(round->copy, name))))
            result = path_beneath_remove_tree(to, name, MACHINE_SNAPSHOTS);
    }
    return result;
}

static int copy_folder(const struct round *round, int from, int to, unsigned depth);

// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int copy_entry(const struct round *round, int from, int to, const char *name, unsigned depth)
{
    struct stat status, copied;
    if (fstatat(from, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    if (S_ISREG(status.st_mode)) {
        CLEANUP_CLOSE int file = path_beneath_open(from, name, O_RDONLY, 0);
        return file >= 0 ? copy_file(round, from, file, to, name) : file;
    }
    bool stays = S_ISDIR(status.st_mode) && fstatat(to, name, &copied, AT_SYMLINK_NOFOLLOW) == 0 &&
                 S_ISDIR(copied.st_mode);
    int result = stays ? 0 : path_beneath_remove_tree(to, name, MACHINE_SNAPSHOTS);
    if (result != 0 || !S_ISDIR(status.st_mode))
        return result == 0 && S_ISLNK(status.st_mode) ? snapshots_copy_link(from, to, name)
                                                      : result;
    if (!stays && mkdirat(to, name, 0700) != 0)
        return -errno;
    CLEANUP_CLOSE int inner_from = path_beneath_open(from, name, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_CLOSE int inner_to = path_beneath_open(to, name, O_RDONLY | O_DIRECTORY, 0);
    result = inner_from < 0 ? inner_from
             : inner_to < 0 ? inner_to
                            : copy_folder(round, inner_from, inner_to, depth + 1);
    return result == 0 ? file_copy_attributes(inner_from, inner_to) : result;
}

// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int copy_folder(const struct round *round, int from, int to, unsigned depth)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct text *below = round->below;
    size_t length = below->length;
    int result = depth > DEPTH_MAX ? -ENAMETOOLONG : snapshots_copy_list(from, &names);
    if (result == 0)
        result = remove_surplus(round, to, &names, depth);
    for (size_t i = 0; i < names.count && result == 0; i++) {
        const char *name = names.each[i];
        if (depth == 0 && is_skipped(round->copy, name))
            continue;
        below->bytes[below->length = length] = '\0';
        text_add(below, "%s%s", length > 0 ? "/" : "", name);
        result = below->truncated ? -ENAMETOOLONG : copy_entry(round, from, to, name, depth);
        if (result == -ENOENT && faccessat(from, name, F_OK, AT_SYMLINK_NOFOLLOW) != 0 &&
            errno == ENOENT)
            result = path_beneath_remove_tree(to, name, MACHINE_SNAPSHOTS);
    }
    return result;
}

static int copy_added(const struct round *round, const char *path, const char *name)
{
    char real[PATH_MAX], last[NAME_MAX + 1];
    text_init(round->below, round->below->bytes, round->below->capacity);
    text_add(round->below, "%s", name);
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY, 0);
    int result = file >= 0 ? path_of_found(file, real) : file;
    CLEANUP_CLOSE int home = result == 0 ? path_named_parent(real, last) : result;
    return home >= 0 ? copy_file(round, home, file, round->copy->snapshots->stage, name) : home;
}

bool directory_copy_round(struct directory_copy *copy, bool is_at_rest)
{
    const struct snapshots_copy *snapshots = copy->snapshots;
    TEXT(below, PATH_MAX);
    const struct round round = {copy, is_at_rest, &below};
    CLEANUP_CLOSE int folder = vm_open(snapshots->vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result = folder >= 0 ? copy_folder(&round, folder, snapshots->stage, 0) : folder;
    json_object_object_foreach(copy->added, path, name)
    {
        if (result == 0)
            result = copy_added(&round, path, json_object_get_string(name));
    }
    if (result != 0)
        text_fail(snapshots->why, result == -ECANCELED ? CODE_CANCELLED : code_of_errno(result),
                  "cannot copy %s of %s: %s%s", below.length > 0 ? below.bytes : "the files",
                  snapshots->vm->name, path_beneath_error_text(result),
                  result == -ENOSPC && !is_at_rest ? " (a running VM needs some on both volumes)"
                                                   : "");
    return result == 0;
}
