// SPDX-License-Identifier: Apache-2.0
// A directory that is being made, or removed, is .NAME.partial. What a crash leaves there goes with
// the next try.
#include "hypervisor/vm/machine_files.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/signal_cleanup.h"
#include "hypervisor/vm/vm.h"

static bool fail(struct text *why, const char *path)
{
    text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
    return false;
}

// --- directories ---------------------------------------------------------------------------------

static void name_hidden(const char *target, const char *ending, struct text *hidden)
{
    size_t length = strlen(target);
    while (length > 1 && target[length - 1] == '/')
        length--;
    size_t name = length;
    while (name > 0 && target[name - 1] != '/')
        name--;
    text_add(hidden, "%.*s.%.*s.%s", (int)name, target, (int)(length - name), target + name,
             ending);
}

void machine_directory_name_partial(const char *target, struct text *partial)
{
    name_hidden(target, "partial", partial);
}

void machine_directory_name_warm(const char *target, struct text *path)
{
    name_hidden(target, "warm", path);
}

bool machine_directory_check_unreserved(const char *target, struct text *why)
{
    struct stat found;
    TEXT(warm, PATH_MAX + 16);
    machine_directory_name_warm(target, &warm);
    if (lstat(warm.bytes, &found) != 0 || !S_ISDIR(found.st_mode) || lstat(target, &found) == 0)
        return true;
    text_fail(why, CODE_EXISTS,
              "%s is being imported from VMware; complete that with `lunvm import --finish`, or "
              "give it up with `lunvm delete`",
              target);
    return false;
}

// `folder` is absolute, and is cut down to the VM's directory if it is inside one.
static bool find_enclosing_vm(char *folder)
{
    for (char *end = strchr(folder, '\0'); end != NULL && end != folder;
         end = strrchr(folder, '/')) {
        TEXT(record, PATH_MAX + 16);
        *end = '\0';
        text_add(&record, "%s/" VM_DESCRIPTION, folder);
        if (access(record.bytes, F_OK) == 0)
            return true;
    }
    return false;
}

// A folder that is missing is made or refused later.
bool machine_directory_check_new(const char *target, struct text *why)
{
    enum { NAME_BYTES_MAX = 240 }; // leaves room for .NAME.partial
    char for_name[PATH_MAX], for_folder[PATH_MAX];
    text_copy(for_name, sizeof(for_name), target);
    text_copy(for_folder, sizeof(for_folder), target);
    const char *name = basename(for_name);
    CLEANUP_FREE char *folder = realpath(dirname(for_folder), NULL);
    if (*name == '.' || strlen(name) > NAME_BYTES_MAX)
        text_fail(
            why, CODE_SETTING,
            "invalid name '%.250s': a VM's name has at most %d bytes, and does not begin with "
            "a dot",
            name, NAME_BYTES_MAX);
    else if (folder != NULL && find_enclosing_vm(folder))
        text_fail(why, CODE_SETTING, "%s would be inside the VM %s; choose another folder", target,
                  folder);
    else
        return machine_directory_check_unreserved(target, why);
    return false;
}

// A command that has opened the directory before it was hidden, as for a snapshot, may still add
// files to it.
bool machine_directory_discard(const char *directory, struct text *why)
{
    enum { TRIES = 100, REST_US = 50000 };
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(directory, name);
    CLEANUP_CLOSE int folder =
        parent >= 0 ? path_beneath_open(parent, name, O_PATH | O_DIRECTORY, 0) : -1;
    for (int tries = 1;; tries++, usleep(REST_US)) {
        if (folder >= 0 && (errno = -annex_remove(folder, ANNEX_ORPHANED | ANNEX_IN_USE)) != 0)
            return fail(why, "the disks of its snapshots on another volume");
        if (parent >= 0 && path_beneath_remove_tree(parent, name, MACHINE_SNAPSHOTS) == 0)
            return true;
        if (errno != ENOTEMPTY || tries == TRIES)
            return fail(why, directory);
    }
}

// Both are in one directory. False with errno.
static bool rename_beside(const char *from, const char *to, unsigned flags)
{
    char from_name[NAME_MAX + 1], to_name[NAME_MAX + 1];
    CLEANUP_CLOSE int source = path_named_parent(from, from_name);
    CLEANUP_CLOSE int target = path_named_parent(to, to_name);
    return source >= 0 && target >= 0 && renameat2(source, from_name, target, to_name, flags) == 0;
}

static bool has_parent(const char *partial, struct text *why)
{
    char parent[PATH_MAX];
    text_copy(parent, sizeof(parent), partial);
    return access(dirname(parent), F_OK) == 0 || fail(why, parent);
}

struct unfinished {
    const char *partial;
    struct name_lock *lock;
};

static void abandon(void *context)
{
    const struct unfinished *unfinished = context;
    TEXT(ignored, 1); // the next command for this name removes what stays
    machine_directory_discard(unfinished->partial, &ignored);
    name_lock_release(unfinished->lock);
}

bool machine_directory_make(const char *target,
                            bool (*fill)(void *context, const char *partial, struct text *why),
                            void *context, struct text *why)
{
    TEXT(partial, PATH_MAX + 16);
    TEXT(ignored, 1); // the next command for this name removes what stays
    struct name_lock lock;
    struct stat found;
    if (lstat(target, &found) == 0) {
        errno = EEXIST;
        return fail(why, target);
    }
    machine_directory_name_partial(target, &partial);
    if (!has_parent(partial.bytes, why) || !name_lock_acquire(&lock, target, why))
        return false;
    struct unfinished unfinished = {partial.bytes, &lock};
    signal_cleanup_begin(abandon, &unfinished);
    bool is_made =
        machine_directory_discard(partial.bytes, why) && fill(context, partial.bytes, why);
    if (is_made && !rename_beside(partial.bytes, target, RENAME_NOREPLACE))
        is_made = fail(why, target);
    if (!is_made)
        machine_directory_discard(partial.bytes, &ignored);
    signal_cleanup_end();
    name_lock_release(&lock);
    return is_made;
}

// A command that locks the VM loads it again by its path. So one that creates the lock file after
// this check has failed, and one that was earlier gets its VM back.
static bool check_still_unlocked(const char *directory, const char *partial, struct text *why)
{
    struct stat found;
    TEXT(lock, PATH_MAX + 32);
    text_add(&lock, "%s/" VM_LOCK, partial);
    if (lstat(lock.bytes, &found) != 0 && errno == ENOENT)
        return true;
    if (!rename_beside(partial, directory, RENAME_NOREPLACE))
        return fail(why, partial);
    text_fail(why, CODE_BUSY, "%s: another command has begun to use this VM; try again", directory);
    return false;
}

// A full volume has no room for the lock file, and deleting a VM must work there. Then the lock's
// file is negative.
static bool lock_to_remove(struct name_lock *lock, const char *directory, struct text *why)
{
    if (name_lock_acquire(lock, directory, why))
        return true;
    if (full_volume_is_cause(lock->file))
        text_init(why, why->bytes, why->capacity);
    return full_volume_is_cause(lock->file);
}

static void unlock(struct name_lock *lock)
{
    if (lock->file >= 0)
        name_lock_release(lock);
}
#define NAME_LOCK(name) __attribute__((cleanup(unlock))) struct name_lock name = {.file = -1}

static bool hide(const char *directory, const char *partial, struct text *why)
{
    return machine_directory_discard(partial, why) &&
           (rename_beside(directory, partial, 0) || fail(why, directory));
}

bool machine_directory_remove(const char *directory, struct text *why)
{
    NAME_LOCK(lock);
    TEXT(partial, PATH_MAX + 16);
    machine_directory_name_partial(directory, &partial);
    return lock_to_remove(&lock, directory, why) && hide(directory, partial.bytes, why) &&
           machine_directory_discard(partial.bytes, why);
}

bool machine_directory_hide(const char *directory, bool is_locked, struct text *why)
{
    NAME_LOCK(lock);
    TEXT(partial, PATH_MAX + 16);
    machine_directory_name_partial(directory, &partial);
    return lock_to_remove(&lock, directory, why) && hide(directory, partial.bytes, why) &&
           (is_locked || check_still_unlocked(directory, partial.bytes, why));
}

// 1, 0, or -1 with a sentence in `why`.
static int has_id(const char *path, const char *id, struct text *why)
{
    struct persistent_id found;
    errno = -persistent_id_read_path(path, &found);
    if (errno == 0 || errno == ENOENT || errno == ESTALE)
        return errno == 0 && strcmp(found.text, id) == 0;
    fail(why, path);
    return -1;
}

// A command that creates a VM of that name has removed it, and holds the lock for long.
bool machine_directory_remove_hidden(const char *directory, const char *id, struct text *why)
{
    NAME_LOCK(lock);
    TEXT(partial, PATH_MAX + 16);
    TEXT(refusal, 2 * PATH_MAX);
    machine_directory_name_partial(directory, &partial);
    bool is_locked = lock_to_remove(&lock, directory, &refusal);
    int is_there = has_id(partial.bytes, id, why);
    if (is_there > 0 && !is_locked)
        text_fail(why, refusal.code, "%s", refusal.bytes);
    return is_there == 0 ||
           (is_there > 0 && is_locked && machine_directory_discard(partial.bytes, why));
}

// True also if that cannot be told.
static bool may_have_beside(const char *directory, const char *ending)
{
    struct stat found;
    TEXT(path, PATH_MAX + 16);
    const char *name = strrchr(directory, '/') + 1;
    text_add(&path, "%.*s.%s.%s", (int)(name - directory), directory, name, ending);
    return lstat(path.bytes, &found) == 0 || (errno != ENOENT && errno != ENAMETOOLONG);
}

// `lunfs clone` uses the same hidden name, under a lock of its own.
static bool discard_stage(const char *directory, struct text *why)
{
    NAME_LOCK(lock);
    TEXT(partial, PATH_MAX + 16);
    machine_directory_name_partial(directory, &partial);
    return !(may_have_beside(directory, "partial") || may_have_beside(directory, "cloning")) ||
           ((name_lock_acquire_of_clones(&lock, directory, why) ||
             full_volume_is_cause(lock.file)) &&
            machine_directory_discard(partial.bytes, why));
}

// A VM's clone is made by `lunfs clone`, so its hidden directory has a hidden one too.
bool machine_directory_remove_unfinished(const char *directory, struct text *why)
{
    NAME_LOCK(lock);
    TEXT(partial, PATH_MAX + 16);
    machine_directory_name_partial(directory, &partial);
    return !(may_have_beside(directory, "partial") || may_have_beside(directory, "lock") ||
             may_have_beside(partial.bytes, "partial") ||
             may_have_beside(partial.bytes, "cloning")) ||
           (lock_to_remove(&lock, directory, why) && discard_stage(partial.bytes, why) &&
            discard_stage(directory, why));
}

bool machine_directory_remove_partial(const char *directory, struct text *why)
{
    NAME_LOCK(lock);
    TEXT(partial, PATH_MAX + 16);
    TEXT(warm, PATH_MAX + 16);
    machine_directory_name_partial(directory, &partial);
    machine_directory_name_warm(directory, &warm);
    return lock_to_remove(&lock, directory, why) && machine_directory_discard(partial.bytes, why) &&
           machine_directory_discard(warm.bytes, why);
}

// --- files ---------------------------------------------------------------------------------------

static bool copy_part(int from, int to, off_t begin, off_t end)
{
    if (lseek(to, begin, SEEK_SET) < 0)
        return false;
    while (begin < end) {
        if (sendfile(to, from, &begin, (size_t)(end - begin)) <= 0)
            return false;
    }
    return true;
}

// Holes stay holes.
static bool copy(int from, int to)
{
    struct stat found;
    if (from < 0 || to < 0 || fstat(from, &found) != 0 || ftruncate(to, found.st_size) != 0)
        return false;
    off_t data = lseek(from, 0, SEEK_DATA);
    while (data >= 0) {
        off_t hole = lseek(from, data, SEEK_HOLE);
        if (hole < 0 || !copy_part(from, to, data, hole))
            return false;
        data = lseek(from, hole, SEEK_DATA);
    }
    return errno == ENXIO; // there is no more data
}

// The copy has no name until it is whole, so that an interruption leaves nothing. False with errno.
static bool copy_to_name(int source, const char *path)
{
    char name[NAME_MAX + 1];
    struct draft draft;
    CLEANUP_CLOSE int folder = path_named_parent(path, name);
    if (folder < 0)
        return false;
    draft_init(&draft, folder, ".", ".partial");
    CLEANUP_CLOSE int target = draft_open_unnamed(&draft);
    if (target == -EOPNOTSUPP) { // the next attempt removes what stays under this name
        target = path_named_open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);
        return copy(source, target) && fsync(target) == 0;
    }
    return copy(source, target) && draft_publish(&draft, target, name, false) == 0;
}

bool machine_file_take_in(const char *directory, const char *from, const char *name,
                          struct text *why)
{
    TEXT(path, PATH_MAX + 64);
    TEXT(next, PATH_MAX + 64);
    text_add(&path, "%s/%s", directory, name);
    text_add(&next, "%s/.%s", directory, name);
    CLEANUP_CLOSE int source = path_named_open(from, O_RDONLY, 0);
    if (source < 0)
        return fail(why, from);
    path_named_unlink(next.bytes);
    if (copy_to_name(source, next.bytes) && rename_beside(next.bytes, path.bytes, 0))
        return true;
    fail(why, path.bytes);
    path_named_unlink(next.bytes);
    return false;
}

// --- disks ---------------------------------------------------------------------------------------

enum { DISK_BYTES_MIN = 1 << 20 };

void machine_disk_name(unsigned number, char name[PATH_MAX])
{
    snprintf(name, PATH_MAX, "disk%u.raw", number);
}

// The file has its size before it has a name, so a killed command leaves no empty disk. 0 or
// -errno.
static int create_numbered(const char *directory, uint64_t bytes, machine_name_test *is_taken,
                           const void *context, char name[PATH_MAX])
{
    struct draft draft;
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    if (folder < 0)
        return folder;
    draft_init(&draft, folder, ".disk.", "");
    CLEANUP_CLOSE int file = draft_open(&draft);
    int result = file < 0 ? file : ftruncate(file, (off_t)bytes) == 0 ? -EEXIST : -errno;
    for (unsigned i = 0; result == -EEXIST; i++) {
        machine_disk_name(i, name);
        if (is_taken == NULL || !is_taken(context, name))
            result = draft_publish(&draft, file, name, false);
    }
    draft_discard(&draft);
    return result;
}

bool machine_disk_resolve(const char *wish, char name[PATH_MAX])
{
    struct stat found;
    if (path_named_resolve(wish, R_OK | W_OK, name) != 0)
        return false;
    if (*wish == '/' && stat(name, &found) == 0 && S_ISBLK(found.st_mode))
        text_copy(name, PATH_MAX, wish);
    return true;
}

bool machine_disk_find(const char *directory, const char *wish, char name[PATH_MAX])
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s", directory, wish);
    return machine_disk_resolve(wish, name) ||
           (strchr(wish, '/') == NULL && path_named_resolve(path.bytes, R_OK | W_OK, name) == 0);
}

bool machine_disk_check_type(const char *path, struct text *why)
{
    struct stat found;
    if (stat(path, &found) != 0)
        return fail(why, path);
    bool is_disk = S_ISREG(found.st_mode) || S_ISBLK(found.st_mode);
    if (!is_disk)
        text_fail(why, CODE_IMAGE, "%s: a disk must be a file or a block device", path);
    return is_disk;
}

// "10G" and "10GiB" are sizes even if a file has that name. Other spellings, such as "10GB", named
// files in earlier releases, so there an existing file wins.
static bool is_always_size(const char *wish)
{
    const char *unit = wish + strspn(wish, "0123456789");
    return *unit == '\0' ||
           (strchr("KMGTkmgt", *unit) != NULL && (unit[1] == '\0' || strcmp(unit + 1, "iB") == 0));
}

bool machine_disk_interpret(const char *directory, const char *wish, uint64_t *bytes,
                            char name[PATH_MAX], struct text *why)
{
    static const struct value_rule rule = {.name = "disk size", .example = "40G"};
    TEXT(problem, VALUE_WHY_BYTES);
    bool is_size = value_parse_size(wish, &rule, bytes, &problem);
    if (!(is_size && is_always_size(wish)) && machine_disk_find(directory, wish, name))
        return true;
    *name = '\0';
    if (is_size)
        return true;
    if (errno != ENOENT || strspn(wish, "0123456789+-") == 0 || strchr(wish, '/') != NULL)
        return fail(why, wish);
    text_fail(why, problem.code, "%s, and no file has that name", problem.bytes);
    return false;
}

bool machine_disk_make(const char *directory, const char *wish, char name[PATH_MAX],
                       struct text *why)
{
    return machine_disk_make_apart(directory, wish, NULL, NULL, name, why);
}

bool machine_disk_make_apart(const char *directory, const char *wish, machine_name_test *is_taken,
                             const void *context, char name[PATH_MAX], struct text *why)
{
    uint64_t bytes;
    if (!machine_disk_interpret(directory, wish, &bytes, name, why))
        return false;
    if (*name != '\0')
        return machine_disk_check_type(name, why);
    if (bytes < DISK_BYTES_MIN) {
        text_fail(why, CODE_SETTING,
                  "invalid disk size '%s': must be at least 1 MiB (example: 40G)", wish);
        return false;
    }
    int result = create_numbered(directory, bytes, is_taken, context, name);
    if (result != 0)
        text_fail(why, code_of_errno(-result), "cannot create a disk of size %s in %s: %s", wish,
                  directory, path_beneath_error_text(result));
    return result == 0;
}
