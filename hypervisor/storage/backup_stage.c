// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/backup_stage.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/machine_files.h"

static bool has_entry(int folder, const char *name)
{
    return faccessat(folder, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool is_at(int file, const char *path)
{
    struct stat held, named;
    return fstat(file, &held) == 0 && stat(path, &named) == 0 && held.st_dev == named.st_dev &&
           held.st_ino == named.st_ino;
}

void backup_link_read(int folder, const char *name, char text[PATH_MAX])
{
    ssize_t length = readlinkat(folder, name, text, PATH_MAX - 1);
    text[length > 0 ? length : 0] = '\0';
}

bool backup_link_says(int folder, const char *name, const char *text)
{
    char found[PATH_MAX];
    backup_link_read(folder, name, found);
    return strcmp(found, text) == 0;
}

// Calls `act` for each entry of `from`, until it fails.
static bool for_each(int from, int to, bool (*act)(int from, const char *name, int to))
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    bool is_done = paths_add_entries(&names, from, ".") == 0;
    for (size_t i = 0; is_done && i < names.count; i++)
        is_done = act(from, names.each[i], to);
    return is_done;
}

// --- files ---------------------------------------------------------------------------------------

static bool copy_attributes(int from, int to)
{
    return (errno = -file_copy_attributes(from, to)) == 0;
}

// lunfs and NFS share blocks through copy_file_range. Holes stay holes.
static bool copy_data(int from, int to)
{
    struct stat found;
    if (ioctl(to, FICLONE, from) == 0)
        return true;
    if (fstat(from, &found) != 0 || ftruncate(to, found.st_size) != 0)
        return false;
    for (off_t data, hole = 0; (data = lseek(from, hole, SEEK_DATA)) >= 0;) {
        hole = lseek(from, data, SEEK_HOLE);
        if (hole < 0)
            return false;
        for (off_t target = data; data < hole;) {
            errno = EIO; // of a file that has become shorter
            if (copy_file_range(from, &data, to, &target, (size_t)(hole - data), 0) <= 0)
                return false;
        }
    }
    return errno == ENXIO; // there is no more data
}

int backup_stage_add(struct backup_stage *stage, const char *name, bool keeps_data)
{
    CLEANUP_CLOSE int present = path_beneath_open(stage->folder, name, O_RDWR, 0);
    if (present < 0 && present != -ENOENT)
        return present;
    int file = path_beneath_open(stage->staged, name, O_WRONLY | O_CREAT | O_EXCL, 0600);
    if (file < 0 || present < 0)
        return file;
    // A user who may write a file cannot always give a new one the same owner.
    if ((!keeps_data || copy_data(present, file)) &&
        (copy_attributes(present, file) || errno == EPERM))
        return file;
    close(file);
    return -1;
}

// --- commit by renames ---------------------------------------------------------------------------

static bool is_committed(int folder)
{
    char next[PATH_MAX];
    backup_link_read(folder, VM_UNPACKING, next);
    return *next != '\0' && backup_link_says(folder, BACKUP_STAGE "/" BACKUP_HOLDS, next) &&
           !has_entry(folder, VM_LOCK);
}

static bool move_file(int staged, const char *name, int folder)
{
    return *name == '.' || strcmp(name, VM_DESCRIPTION) == 0 ||
           renameat(staged, name, folder, name) == 0;
}

// Can be repeated. Without vm.json, no program takes the mix of old and new files for a VM.
static bool complete_commit(int folder)
{
    CLEANUP_CLOSE int staged = path_beneath_open(folder, BACKUP_STAGE, O_RDONLY | O_DIRECTORY, 0);
    if (staged < 0)
        return false;
    bool has_files = has_entry(staged, VM_DESCRIPTION);
    return (!has_files ||
            ((unlinkat(folder, VM_DESCRIPTION, 0) == 0 || errno == ENOENT) && fsync(folder) == 0 &&
             for_each(staged, folder, move_file) && fsync(folder) == 0 &&
             renameat(staged, VM_DESCRIPTION, folder, VM_DESCRIPTION) == 0)) &&
           renameat(folder, VM_UNPACKING, folder, BACKUP_HOLDS) == 0 && fsync(folder) == 0;
}

// --- commit by exchange --------------------------------------------------------------------------

static bool link_file(int folder, const char *name, int staged)
{
    return strcmp(name, BACKUP_STAGE) == 0 || has_entry(staged, name) ||
           linkat(folder, name, staged, name, 0) == 0;
}

enum exchange { EXCHANGE_DONE, EXCHANGE_IMPOSSIBLE, EXCHANGE_FAILED };

// The stage passes through .NAME.partial, which the name lock covers and `lunvm delete` removes.
static enum exchange exchange(struct backup_stage *stage)
{
    const char *name = strrchr(stage->directory, '/') + 1;
    int parent = stage->lock.parent;
    TEXT(partial, NAME_MAX + 16);
    text_add(&partial, ".%s.partial", name);
    if (stage->lock.file < 0 || is_at(stage->folder, ".") ||
        !for_each(stage->folder, stage->staged, link_file) ||
        !copy_attributes(stage->folder, stage->staged) || fsync(stage->staged) != 0 ||
        renameat2(stage->folder, BACKUP_STAGE, parent, partial.bytes, RENAME_NOREPLACE) != 0)
        return EXCHANGE_IMPOSSIBLE;
    bool is_done = renameat2(parent, partial.bytes, parent, name, RENAME_EXCHANGE) == 0;
    // A VM that was started just now uses the old files.
    if (is_done && has_entry(stage->folder, VM_LOCK))
        is_done = renameat2(parent, partial.bytes, parent, name, RENAME_EXCHANGE) != 0;
    if (!is_done)
        return renameat(parent, partial.bytes, stage->folder, BACKUP_STAGE) == 0
                   ? EXCHANGE_IMPOSSIBLE
                   : EXCHANGE_FAILED;
    CLEANUP_CLOSE int listed = openat(parent, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return (listed >= 0 ? fsync(listed) : syncfs(stage->staged)) == 0 ? EXCHANGE_DONE
                                                                      : EXCHANGE_FAILED;
}

bool backup_stage_commit(struct backup_stage *stage, const char *snapshot)
{
    if (renameat(stage->staged, BACKUP_NEXT_DESCRIPTION, stage->staged, VM_DESCRIPTION) != 0 ||
        symlinkat(snapshot, stage->staged, BACKUP_HOLDS) != 0 || fsync(stage->staged) != 0)
        return false;
    enum exchange result =
        has_entry(stage->folder, VM_LOCK) ? EXCHANGE_IMPOSSIBLE : exchange(stage);
    if (result != EXCHANGE_IMPOSSIBLE)
        return result == EXCHANGE_DONE;
    if (has_entry(stage->folder, VM_LOCK)) {
        errno = EBUSY;
        return false;
    }
    return fsync(stage->folder) == 0 && symlinkat(snapshot, stage->folder, VM_UNPACKING) == 0 &&
           fsync(stage->folder) == 0 && complete_commit(stage->folder);
}

// --- the directory -------------------------------------------------------------------------------

static void discard(const struct backup_stage *stage)
{
    TEXT(partial, NAME_MAX + 16);
    text_add(&partial, ".%s.partial", strrchr(stage->directory, '/') + 1);
    if (!is_committed(stage->folder))
        path_beneath_remove_tree(stage->folder, BACKUP_STAGE, NULL);
    if (stage->lock.file >= 0)
        path_beneath_remove_tree(stage->lock.parent, partial.bytes, MACHINE_SNAPSHOTS);
}

static void unlock(struct backup_stage *stage)
{
    if (stage->lock.file >= 0)
        name_lock_release(&stage->lock);
    cleanup_close_descriptor(&stage->staged);
    cleanup_close_descriptor(&stage->folder);
    stage->lock.file = stage->staged = stage->folder = -1;
}

bool backup_stage_open(struct backup_stage *stage, const char *directory, struct text *why)
{
    TEXT(of_lock, PATH_MAX + 100);
    stage->lock.file = stage->staged = stage->folder = -1;
    bool is_open = path_named_resolve(directory, R_OK | W_OK, stage->directory) == 0;
    // The command that held the lock may have replaced the directory.
    while (is_open && !is_at(stage->folder, stage->directory)) {
        unlock(stage);
        stage->folder = path_named_open(stage->directory, O_RDONLY | O_DIRECTORY, 0);
        is_open = stage->folder >= 0 && flock(stage->folder, LOCK_EX) == 0;
        // This excludes other nodes. If the parent cannot be written, the flock has to do.
        if (is_open && is_at(stage->folder, stage->directory) &&
            !name_lock_acquire(&stage->lock, stage->directory, &of_lock) &&
            stage->lock.file == -EAGAIN) {
            text_fail(why, CODE_BUSY, "%s: another command is changing this VM", directory);
            unlock(stage);
            return false;
        }
    }
    if (is_open && (!is_committed(stage->folder) || complete_commit(stage->folder))) {
        discard(stage);
        return true;
    }
    text_fail(why, code_of_errno(errno), "%s: %s", directory, path_beneath_error_text(-errno));
    unlock(stage);
    return false;
}

void backup_stage_close(struct backup_stage *stage)
{
    if (stage->folder >= 0)
        discard(stage);
    unlock(stage);
}

bool backup_stage_begin(struct backup_stage *stage)
{
    if (mkdirat(stage->folder, BACKUP_STAGE, 0700) != 0)
        return false;
    stage->staged = path_beneath_open(stage->folder, BACKUP_STAGE, O_RDONLY | O_DIRECTORY, 0);
    // After the exchange, the next command waits on this one.
    return stage->staged >= 0 && flock(stage->staged, LOCK_EX) == 0;
}

void backup_stage_recover(const char *directory)
{
    struct backup_stage stage;
    TEXT(ignored, 1); // loading the VM then says that it is incomplete
    CLEANUP_CLOSE int folder = path_named_open(directory, O_PATH | O_DIRECTORY, 0);
    if (folder >= 0 && is_committed(folder) && backup_stage_open(&stage, directory, &ignored))
        backup_stage_close(&stage);
}
