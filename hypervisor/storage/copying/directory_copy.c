// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/copying/directory_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { DEPTH_MAX = 64 };

struct copied_file {
    char *name;        // below the stage
    int base;          // a file on the source's volume that has what the copy has; or -1
    struct stat found; // the source, at that time
};

enum source_kind { IN_USE, AT_REST, SNAPSHOT };

struct round {
    struct directory_copy *copy;
    enum source_kind kind;
    struct text *below; // the entry at hand
};

void directory_copy_deinit(struct directory_copy *copy)
{
    for (size_t i = 0; i < copy->count; i++) {
        cleanup_close_descriptor(&copy->files[i].base);
        free(copy->files[i].name);
    }
    free(copy->files);
    json_object_put(copy->added);
    paths_deinit(&copy->bases);
    cleanup_close_descriptor(&copy->stage);
}

void copied_pair_close(struct copied_pair *pair)
{
    cleanup_close_descriptor(&pair->from);
    cleanup_close_descriptor(&pair->to);
    *pair = (struct copied_pair){-1, -1};
}

static int copy_link(int from, int to, const char *name)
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

static struct copied_pair open_pair(const struct directory_copy *copy, const char *snapshot,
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

// The file `name` of one of the bases that has the most in common with `file`.
static struct copied_pair find_base(const struct directory_copy *copy, const char *name, int file)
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
    struct copied_pair base = find_base(round->copy, file->name, source);
    if (to >= 0 && base.to >= 0 && file_copy_clone(base.to, to) == 0) {
        file->base = base.from;
        base.from = -1;
    } else if (to >= 0 && base.to >= 0 && ftruncate(to, 0) != 0) { // it may have a part of the base
        result = -errno;
        close(to);
        to = result;
    }
    copied_pair_close(&base);
    return to;
}

static int set_times(int to, const struct stat *found)
{
    return futimens(to, (const struct timespec[]){found->st_atim, found->st_mtim}) == 0 ? 0
                                                                                        : -errno;
}

static int copy_immutability(int from, int to)
{
    int flags = 0;
    bool is_immutable = ioctl(from, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_IMMUTABLE_FL) != 0;
    return !is_immutable || ioctl(to, FS_IOC_SETFLAGS, &(int){FS_IMMUTABLE_FL}) == 0 ? 0 : -errno;
}

// `home` is the source's directory. The file of a snapshot is copied once, so nothing is kept of
// it.
static int copy_file(const struct round *round, int home, int from, int folder, const char *name)
{
    struct copier *copier = round->copy->copier;
    struct copied_file once = {.name = round->below->bytes, .base = -1};
    struct copied_file *file = round->kind == SNAPSHOT ? &once : find_file(round->copy, once.name);
    struct stat found;
    // Its extent map must show every write.
    if (fstat(from, &found) != 0 || (round->kind == AT_REST && fsync(from) != 0))
        return -errno;
    if (found.st_dev != file->found.st_dev) {
        cleanup_close_descriptor(&file->base);
        file->base = -1;
    }
    CLEANUP_CLOSE int clone = round->kind == IN_USE ? make_clone(home, from) : -1;
    if (clone < 0 && round->kind == IN_USE)
        return clone;
    int source = clone >= 0 ? clone : from;
    CLEANUP_CLOSE int to = open_copy(round, file, source, folder, name);
    progress_begin(&copier->progress, file->name, "B");
    int result = to >= 0 ? file_copy(copier, file->base, source, to) : to;
    if (result == 0 && (found.st_ino != file->found.st_ino ||
                        memcmp(&found.st_ctim, &file->found.st_ctim, sizeof(found.st_ctim)) != 0))
        result = file_copy_attributes(from, to);
    if (result == 0)
        result = set_times(to, &found);
    if (result == 0 && round->kind == SNAPSHOT)
        result = copy_immutability(from, to);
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
    int result = paths_add_entries(&names, to, ".");
    for (size_t i = 0; i < names.count && result == 0; i++) {
        const char *name = names.each[i];
        if (!paths_have(wanted, name) &&
            (depth > 0 || !(is_skipped(round->copy, name) || is_added(round->copy, name))))
            result = path_beneath_remove_tree(to, name, MACHINE_SNAPSHOTS);
    }
    return result;
}

static int copy_folder(const struct round *round, int from, int to, unsigned depth);

// It gets the time from before the listing: a snapshot with memory gets its state later.
// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int copy_inner_folder(const struct round *round, int from, int to, unsigned depth)
{
    struct stat found;
    if (fstat(from, &found) != 0)
        return -errno;
    int result = copy_folder(round, from, to, depth + 1);
    if (result == 0)
        result = file_copy_attributes(from, to);
    return result == 0 ? set_times(to, &found) : result;
}

// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int copy_entry(const struct round *round, int from, int to, const char *name, unsigned depth)
{
    struct stat status, copied;
    if (fstatat(from, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    bool is_annexed =
        round->kind == SNAPSHOT && S_ISLNK(status.st_mode) && annex_is_link(from, name);
    if (S_ISREG(status.st_mode) || is_annexed) {
        CLEANUP_CLOSE int file = is_annexed ? annex_open(from, name, O_RDONLY)
                                            : path_beneath_open(from, name, O_RDONLY, 0);
        return file >= 0 ? copy_file(round, from, file, to, name) : file;
    }
    bool stays = S_ISDIR(status.st_mode) && fstatat(to, name, &copied, AT_SYMLINK_NOFOLLOW) == 0 &&
                 S_ISDIR(copied.st_mode);
    int result = stays ? 0 : path_beneath_remove_tree(to, name, MACHINE_SNAPSHOTS);
    if (result != 0 || !S_ISDIR(status.st_mode))
        return result == 0 && S_ISLNK(status.st_mode) ? copy_link(from, to, name) : result;
    if (!stays && mkdirat(to, name, 0700) != 0)
        return -errno;
    CLEANUP_CLOSE int inner_from = path_beneath_open(from, name, O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_CLOSE int inner_to = path_beneath_open(to, name, O_RDONLY | O_DIRECTORY, 0);
    if (inner_from < 0 || inner_to < 0)
        return inner_from < 0 ? inner_from : inner_to;
    return copy_inner_folder(round, inner_from, inner_to, depth);
}

// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep
static int copy_folder(const struct round *round, int from, int to, unsigned depth)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct text *below = round->below;
    size_t length = below->length;
    int result = depth > DEPTH_MAX ? -ENAMETOOLONG : paths_add_entries(&names, from, ".");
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
    return home >= 0 ? copy_file(round, home, file, round->copy->stage, name) : home;
}

bool directory_copy_round(struct directory_copy *copy, bool is_at_rest)
{
    TEXT(below, PATH_MAX);
    const struct round round = {copy, is_at_rest ? AT_REST : IN_USE, &below};
    CLEANUP_CLOSE int folder = vm_open(copy->vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result = folder >= 0 ? copy_folder(&round, folder, copy->stage, 0) : folder;
    json_object_object_foreach(copy->added, path, name)
    {
        if (result == 0)
            result = copy_added(&round, path, json_object_get_string(name));
    }
    if (result != 0)
        text_fail(copy->why, result == -ECANCELED ? CODE_CANCELLED : code_of_errno(result),
                  "cannot copy %s of %s: %s%s", below.length > 0 ? below.bytes : "the files",
                  copy->vm->name, path_beneath_error_text(result),
                  result == -ENOSPC && !is_at_rest ? " (a running VM needs some on both volumes)"
                                                   : "");
    return result == 0;
}

int directory_copy_snapshot(struct directory_copy *copy, const struct copied_pair *folders,
                            struct text *below)
{
    return copy_inner_folder(&(struct round){copy, SNAPSHOT, below}, folders->from, folders->to, 0);
}
