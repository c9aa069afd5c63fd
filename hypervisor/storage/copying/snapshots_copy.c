// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/copying/snapshots_copy.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/machine_files.h"

#define PARTIAL ".copy.partial"

enum { DEPTH_MAX = 64 };

void copied_pair_close(struct copied_pair *pair)
{
    cleanup_close_descriptor(&pair->from);
    cleanup_close_descriptor(&pair->to);
    *pair = (struct copied_pair){-1, -1};
}

int snapshots_copy_list(int folder, struct paths *names)
{
    struct dirent **entries = NULL;
    int count = scandirat(folder, ".", &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        if (strcmp(entries[i]->d_name, ".") != 0 && strcmp(entries[i]->d_name, "..") != 0)
            paths_add(names, entries[i]->d_name);
        free(entries[i]);
    }
    free((void *)entries);
    return count >= 0 ? 0 : -errno;
}

int snapshots_copy_link(int from, int to, const char *name)
{
    char target[PATH_MAX] = "";
    struct stat status;
    return fstatat(from, name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
                   readlinkat(from, name, target, sizeof(target) - 1) > 0 &&
                   symlinkat(target, to, name) == 0 &&
                   fchownat(to, name, status.st_uid, status.st_gid, AT_SYMLINK_NOFOLLOW) == 0
               ? 0
               : -errno;
}

// --- one file ------------------------------------------------------------------------------------

static struct copied_pair open_pair(const struct snapshots_copy *copy, const char *snapshot,
                                    const char *name, dev_t device)
{
    struct stat status;
    TEXT(below, PATH_MAX);
    text_add(&below, MACHINE_SNAPSHOTS "/%s/%s", snapshot, name);
    struct copied_pair pair = {snapshot_open(copy->vm, snapshot, name, O_RDONLY),
                               path_beneath_open(copy->stage, below.bytes, O_RDONLY, 0)};
    struct persistent_id own = {.text = ""}, copied = {.text = ""};
    CLEANUP_CLOSE int from = snapshot_open(copy->vm, snapshot, "", O_PATH | O_DIRECTORY);
    below.bytes[strlen(MACHINE_SNAPSHOTS "/") + strlen(snapshot)] = '\0';
    CLEANUP_CLOSE int to = path_beneath_open(copy->stage, below.bytes, O_PATH | O_DIRECTORY, 0);
    // The name may have gone to another snapshot since it was copied.
    if (below.truncated || pair.to < 0 || fstat(pair.from, &status) != 0 ||
        status.st_dev != device || persistent_id_read(from, &own) != 0 ||
        persistent_id_read(to, &copied) != 0 || strcmp(own.text, copied.text) != 0)
        copied_pair_close(&pair);
    return pair;
}

struct copied_pair snapshots_copy_find_base(const struct snapshots_copy *copy, const char *name,
                                            int file)
{
    struct copied_pair best = {-1, -1};
    struct stat status;
    uint64_t least_bytes = UINT64_MAX;
    for (size_t i = 0; i < copy->bases.count && fstat(file, &status) == 0; i++) {
        struct copied_pair pair = open_pair(copy, copy->bases.each[i], name, status.st_dev);
        uint64_t bytes = 0;
        if (pair.from >= 0 &&
            (copy->bases.count == 1 || file_copy_count(pair.from, file, &bytes) == 0) &&
            bytes < least_bytes) {
            copied_pair_close(&best);
            best = pair;
            least_bytes = bytes;
        } else {
            copied_pair_close(&pair);
        }
    }
    return best;
}

static int copy_times(int from, int to)
{
    struct stat status;
    return fstat(from, &status) == 0 &&
                   futimens(to, (const struct timespec[]){status.st_atim, status.st_mtim}) == 0
               ? 0
               : -errno;
}

static int copy_file(const struct snapshots_copy *copy, const struct copied_pair *folders,
                     const char *name, const char *below)
{
    int flags = 0;
    CLEANUP_CLOSE int from = annex_open(folders->from, name, O_RDONLY);
    CLEANUP_CLOSE int to =
        from >= 0 ? path_beneath_open(folders->to, name, O_RDWR | O_CREAT | O_EXCL, 0600) : from;
    if (to < 0)
        return to;
    struct copied_pair base = snapshots_copy_find_base(copy, below, from);
    int result = base.to >= 0 ? file_copy_clone(base.to, to) : 0;
    progress_begin(&copy->copier->progress, below, "B");
    if (result == 0)
        result = file_copy(copy->copier, base.from, from, to);
    copied_pair_close(&base);
    if (result == 0)
        result = file_copy_attributes(from, to);
    if (result == 0)
        result = copy_times(from, to);
    if (result == 0 && ioctl(from, FS_IOC_GETFLAGS, &flags) == 0 &&
        (flags & FS_IMMUTABLE_FL) != 0 && ioctl(to, FS_IOC_SETFLAGS, &(int){FS_IMMUTABLE_FL}) != 0)
        result = -errno;
    return result;
}

// --- one snapshot --------------------------------------------------------------------------------

// After a failure `below` names the entry.
// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int copy_folder(const struct snapshots_copy *copy, const struct copied_pair *folders,
                       struct text *below, unsigned depth)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct stat folder, status;
    size_t length = below->length;
    int result = depth > DEPTH_MAX                    ? -ENAMETOOLONG
                 : fstat(folders->from, &folder) != 0 ? -errno
                                                      : snapshots_copy_list(folders->from, &names);
    for (size_t i = 0; i < names.count && result == 0; i++) {
        const char *name = names.each[i];
        below->bytes[below->length = length] = '\0';
        text_add(below, "%s%s", length > 0 ? "/" : "", name);
        if (below->truncated || fstatat(folders->from, name, &status, AT_SYMLINK_NOFOLLOW) != 0) {
            result = below->truncated ? -ENAMETOOLONG : -errno;
        } else if (S_ISREG(status.st_mode) || annex_is_link(folders->from, name)) {
            result = copy_file(copy, folders, name, below->bytes);
        } else if (S_ISLNK(status.st_mode)) {
            result = snapshots_copy_link(folders->from, folders->to, name);
        } else if (S_ISDIR(status.st_mode)) {
            mkdirat(folders->to, name, 0700);
            struct copied_pair inner = {
                path_beneath_open(folders->from, name, O_RDONLY | O_DIRECTORY, 0),
                path_beneath_open(folders->to, name, O_RDONLY | O_DIRECTORY, 0)};
            result = inner.from < 0 ? inner.from
                     : inner.to < 0 ? inner.to
                                    : copy_folder(copy, &inner, below, depth + 1);
            copied_pair_close(&inner);
        }
    }
    if (result == 0)
        result = file_copy_attributes(folders->from, folders->to);
    // The time from before the listing: a snapshot with memory gets its state later.
    if (result == 0 &&
        futimens(folders->to, (const struct timespec[]){folder.st_atim, folder.st_mtim}) != 0)
        result = -errno;
    return result;
}

static int remove_copy(int snapshots, const char *name)
{
    if (strcmp(name, PARTIAL) != 0 && renameat(snapshots, name, snapshots, PARTIAL) != 0)
        return -errno;
    return path_beneath_remove_tree(snapshots, PARTIAL, PARTIAL);
}

static bool is_copied(const struct copied_pair *snapshots, const char *name)
{
    struct persistent_id own, copied;
    struct stat before, after;
    CLEANUP_CLOSE int from = path_beneath_open(snapshots->from, name, O_PATH | O_DIRECTORY, 0);
    CLEANUP_CLOSE int to = path_beneath_open(snapshots->to, name, O_PATH | O_DIRECTORY, 0);
    return from >= 0 && to >= 0 && persistent_id_read(from, &own) == 0 &&
           persistent_id_read(to, &copied) == 0 && strcmp(own.text, copied.text) == 0 &&
           fstat(from, &before) == 0 && fstat(to, &after) == 0 &&
           memcmp(&before.st_mtim, &after.st_mtim, sizeof(before.st_mtim)) == 0;
}

static bool copy_snapshot(const struct snapshots_copy *copy, const struct copied_pair *snapshots,
                          const char *name)
{
    struct persistent_id id, now;
    TEXT(below, PATH_MAX);
    mkdirat(snapshots->to, PARTIAL, 0700);
    struct copied_pair pair = {
        path_beneath_open(snapshots->from, name, O_RDONLY | O_DIRECTORY, 0),
        path_beneath_open(snapshots->to, PARTIAL, O_RDONLY | O_DIRECTORY, 0)};
    int result = pair.from < 0 ? pair.from
                 : pair.to < 0 ? pair.to
                               : persistent_id_read(pair.from, &id);
    if (result == 0)
        result = copy_folder(copy, &pair, &below, 0);
    if (result == 0)
        result = persistent_id_give(pair.to, &id);
    // A snapshot loses its name before its files, so one that still has it was whole all along.
    CLEANUP_CLOSE int named = path_beneath_open(snapshots->from, name, O_PATH | O_DIRECTORY, 0);
    bool is_gone = named == -ENOENT ||
                   (named >= 0 && pair.from >= 0 && persistent_id_read(named, &now) == 0 &&
                    persistent_id_read(pair.from, &id) == 0 && strcmp(now.text, id.text) != 0);
    if (result == 0 && !is_gone &&
        (fsync(pair.to) != 0 || renameat(snapshots->to, PARTIAL, snapshots->to, name) != 0))
        result = -errno;
    copied_pair_close(&pair);
    if (result != 0 || is_gone)
        remove_copy(snapshots->to, PARTIAL);
    if (result != 0 && !is_gone)
        text_fail(copy->why, result == -ECANCELED ? CODE_CANCELLED : code_of_errno(result),
                  "cannot copy %s of snapshot %s: %s", below.length > 0 ? below.bytes : "the files",
                  name, path_beneath_error_text(result));
    return result == 0 || is_gone;
}

// --- all snapshots -------------------------------------------------------------------------------

static int by_birth(const void *one, const void *other)
{
    uint64_t a = json_number(*(struct json_object *const *)one, "born_ns");
    uint64_t b = json_number(*(struct json_object *const *)other, "born_ns");
    return (a > b) - (a < b);
}

// The oldest first.
static int list_rows(int snapshots, struct json_object *rows)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    int result = snapshots_copy_list(snapshots, &names);
    for (size_t i = 0; i < names.count && result == 0; i++) {
        struct file_identity identity;
        if (names.each[i][0] == '.')
            continue;
        CLEANUP_CLOSE int folder =
            path_beneath_open(snapshots, names.each[i], O_PATH | O_DIRECTORY, 0);
        if (folder == -ENOENT || folder == -ENOTDIR || folder == -ELOOP)
            continue;
        result = folder < 0 ? folder : persistent_id_read_first(folder, &identity);
        if (result != 0)
            break;
        struct json_object *row = json_append_object(rows);
        json_add_text(row, "name", names.each[i]);
        json_add_number(row, "born_ns",
                        (uint64_t)identity.born.tv_sec * 1000000000 +
                            (uint64_t)identity.born.tv_nsec);
    }
    json_object_array_sort(rows, by_birth);
    return result;
}

static int remove_outdated(const struct copied_pair *snapshots)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    int result = remove_copy(snapshots->to, PARTIAL);
    if (result == 0)
        result = snapshots_copy_list(snapshots->to, &names);
    for (size_t i = 0; i < names.count && result == 0; i++) {
        if (!is_copied(snapshots, names.each[i]))
            result = remove_copy(snapshots->to, names.each[i]);
    }
    return result;
}

static void set_bases(struct snapshots_copy *copy, const char *previous, const char *parent)
{
    paths_deinit(&copy->bases);
    copy->bases = (struct paths){.count = 0};
    if (*previous != '\0')
        paths_add(&copy->bases, previous);
    if (*parent != '\0' && strcmp(parent, previous) != 0)
        paths_add(&copy->bases, parent);
}

bool snapshots_copy_run(struct snapshots_copy *copy)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    const char *previous = "", *current = "";
    mkdirat(copy->stage, MACHINE_SNAPSHOTS, 0755);
    CLEANUP_CLOSE int from = vm_open(copy->vm, MACHINE_SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_CLOSE int to =
        path_beneath_open(copy->stage, MACHINE_SNAPSHOTS, O_RDONLY | O_DIRECTORY, 0);
    const struct copied_pair snapshots = {from, to};
    int result = to < 0 ? to : from < 0 && from != -ENOENT ? from : remove_outdated(&snapshots);
    if (result == 0 && from >= 0)
        result = list_rows(from, rows);
    if (result == 0 && from >= 0)
        result = file_copy_attributes(from, to);
    if (result != 0) {
        text_fail(copy->why, code_of_errno(result), "cannot copy the snapshots of %s: %s",
                  copy->vm->name, path_beneath_error_text(result));
        return false;
    }
    if (!snapshot_tree_annotate(copy->vm, rows, copy->why))
        return false;
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *name = json_text(json_at(rows, i), "name");
        set_bases(copy, previous, json_text(json_at(rows, i), "parent"));
        if (faccessat(to, name, F_OK, AT_SYMLINK_NOFOLLOW) != 0 &&
            !copy_snapshot(copy, &snapshots, name))
            return false;
        previous = name;
        current = json_flag(json_at(rows, i), "current") ? name : current;
    }
    set_bases(copy, previous, current);
    return true;
}
