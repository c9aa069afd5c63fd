// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_revert.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/protocol/control_client.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_path.h"
#include "fs/trees/tool_revert_chains.h"
#include "fs/trees/tool_snapshot_vm.h"
#include "vhd/host/file_locks.h"

#define STAGED    ".revert" TOOL_CLONE_PARTIAL
#define COMMITTED TOOL_SNAPSHOT_REVERTING

// A directory into which the entries of a staged one go.
struct level {
    const struct tool_directory *to;
    struct text *why;
    const struct timespec *unchanged_since; // if not NULL, no newer file is replaced
    bool is_writable;                       // `to` has been checked
    size_t file_count, directory_count;     // of the staged one
};

// --- check ---------------------------------------------------------------------------------------

// A VM would continue with a file that has no name, and lose all that it writes. It has the file
// through an export, or holds QEMU's lock for writing.
static bool check_file(const struct level *level, const char *name)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = VHD_LOCK_DOES + VHD_LOCK_WRITE, .l_len = 1};
    CLEANUP_CLOSE int file = path_beneath_open(level->to->fd, name, O_WRONLY, 0);
    if (file == -EACCES)
        file = path_beneath_open(level->to->fd, name, O_RDONLY, 0);
    if (file == -EPERM)
        return tool_tree_refuse(level->why, level->to, name,
                                "cannot replace an immutable or append-only file");
    bool is_in_use = file == -EBUSY ||
                     (file >= 0 && fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK);
    return !is_in_use ||
           tool_tree_refuse(
               level->why, level->to, name,
               "it is the disk of a running VM (`lunfs stat` shows the node); stop the VM first");
}

static bool check_writable(struct level *level)
{
    const struct tool_directory *to = level->to;
    if (level->is_writable)
        return true;
    errno = EPERM;
    level->is_writable = (tool_tree_flags(to->fd) & (FS_IMMUTABLE_FL | FS_APPEND_FL)) == 0 &&
                         faccessat(to->fd, ".", W_OK, 0) == 0;
    return level->is_writable ||
           tool_tree_fail(level->why, to, NULL, "cannot change the directory");
}

static bool is_sticky_for_caller(const struct stat *directory, const struct stat *file)
{
    uid_t caller = geteuid();
    return (directory->st_mode & S_ISVTX) != 0 && caller != 0 && caller != directory->st_uid &&
           caller != file->st_uid;
}

static bool has_changed(const struct level *level, const struct stat *file)
{
    const struct timespec *since = level->unchanged_since;
    return since != NULL &&
           (file->st_ctim.tv_sec > since->tv_sec ||
            (file->st_ctim.tv_sec == since->tv_sec && file->st_ctim.tv_nsec > since->tv_nsec));
}

static bool descend(const struct level *level, const struct tool_directory *parent,
                    const char *name,
                    bool (*run)(struct level *level, const struct tool_directory *from))
{
    TOOL_DIRECTORY(from);
    TOOL_DIRECTORY(to);
    struct level below = {.to = &to, .why = level->why, .unchanged_since = level->unchanged_since};
    return tool_tree_enter(parent, name, &from, level->why) &&
           tool_tree_enter(level->to, name, &to, level->why) && run(&below, &from);
}

static bool check_directory(struct level *level, const struct tool_directory *from);

static bool check_entry(void *context, const struct tool_directory *parent, const char *name,
                        unsigned char type)
{
    struct level *level = context;
    struct stat present;
    if (fstatat(level->to->fd, name, &present, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT ? check_writable(level)
                               : tool_tree_fail(level->why, level->to, name, "cannot examine it");
    if ((type == DT_DIR) != S_ISDIR(present.st_mode))
        return tool_tree_refuse(
            level->why, level->to, name,
            "it is %s directory now, unlike in the snapshot; move it away first",
            type == DT_DIR ? "not a" : "a");
    if (type == DT_DIR)
        return descend(level, parent, name, check_directory);
    if (has_changed(level, &present))
        return tool_tree_refuse(level->why, level->to, name,
                                "it has changed since the revert was interrupted");
    errno = EPERM;
    if (is_sticky_for_caller(&level->to->status, &present))
        return tool_tree_fail(level->why, level->to, name, "cannot replace it");
    return check_writable(level) && (!S_ISREG(present.st_mode) || check_file(level, name));
}

static bool check_directory(struct level *level, const struct tool_directory *from)
{
    return tool_tree_visit(from, check_entry, level, level->why);
}

// --- move ----------------------------------------------------------------------------------------

static bool count_entry(void *context, const struct tool_directory *parent, const char *name,
                        unsigned char type)
{
    struct level *level = context;
    (void)parent, (void)name;
    ++*(type == DT_DIR ? &level->directory_count : &level->file_count);
    return true;
}

// Moves all but the directories in one transaction. Only root may ask for that, and the daemon
// declines more than 64 files or two names of one file. The callers then rename one by one.
static bool replace_at_once(const struct tool_directory *from, const struct tool_directory *to)
{
    struct tool_target mount;
    struct json_object *answer = NULL;
    TEXT(ignored, 512);
    CLEANUP_FREE char *path = realpath(tool_path_of_fd(to->fd).bytes, NULL);
    if (path == NULL || !tool_target_of_file(path, &mount, &ignored))
        return false;
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "from", from->status.st_ino);
    json_add_number(arguments, "to", to->status.st_ino);
    int result = control_client_call(mount.socket, "replace", arguments, &answer, &ignored);
    json_object_put(arguments);
    json_object_put(answer);
    return result == 0;
}

// An ordinary user can move a directory only while it is writable.
static int move_new_directory(int from, int to, const char *name)
{
    struct stat status;
    CLEANUP_CLOSE int directory = tool_tree_peek(from, name, &status);
    if (directory < 0)
        return -1;
    struct tool_path_of_fd path = tool_path_of_fd(directory);
    bool is_opened = geteuid() != 0 && (status.st_mode & S_IWUSR) == 0;
    if (is_opened && chmod(path.bytes, status.st_mode | S_IWUSR) != 0)
        return -1;
    if (renameat2(from, name, to, name, RENAME_NOREPLACE) != 0)
        return -1;
    return is_opened ? chmod(path.bytes, status.st_mode) : 0;
}

static bool move_directory(struct level *level, const struct tool_directory *from);

static bool move_entry(void *context, const struct tool_directory *parent, const char *name,
                       unsigned char type)
{
    const struct level *level = context;
    struct stat present;
    int to = level->to->fd;
    if (type == DT_DIR && fstatat(to, name, &present, AT_SYMLINK_NOFOLLOW) == 0)
        return descend(level, parent, name, move_directory);
    int result = type == DT_DIR ? move_new_directory(parent->fd, to, name)
                                : renameat(parent->fd, name, to, name);
    return result == 0 || tool_tree_fail(level->why, level->to, name, "cannot replace it");
}

static bool move_directory(struct level *level, const struct tool_directory *from)
{
    level->file_count = level->directory_count = 0;
    if (!tool_tree_visit(from, count_entry, level, level->why))
        return false;
    if (level->file_count > 1)
        replace_at_once(from, level->to);
    return tool_tree_visit(from, move_entry, level, level->why);
}

static bool move_all(const struct tool_revert *revert, struct tool_directory *staged)
{
    const struct tool_directory *snapshots = revert->snapshots;
    struct level top = {.to = revert->directory, .why = revert->why};
    if (!tool_tree_visit(staged, count_entry, &top, revert->why))
        return false;
    if (top.directory_count == 0 && top.file_count == 1)
        return move_directory(&top, staged);
    if (top.directory_count == 0 && replace_at_once(staged, revert->directory))
        return true;
    if (renameat2(snapshots->fd, STAGED, snapshots->fd, COMMITTED, RENAME_NOREPLACE) != 0)
        return tool_tree_fail(revert->why, snapshots, COMMITTED, "cannot create it");
    staged->name = COMMITTED;
    if (move_directory(&top, staged))
        return true;
    text_add(revert->why, "; only some files are reverted: remove the cause and revert again");
    return false;
}

// --- the whole -----------------------------------------------------------------------------------

static bool check_all(const struct tool_revert *revert, const struct tool_directory *staged)
{
    struct level top = {.to = revert->directory, .why = revert->why};
    return (revert->is_forced ||
            tool_revert_chains_check(revert->directory, staged, revert->why)) &&
           check_directory(&top, staged) &&
           tool_lock_check(revert->lock, revert->snapshots, TOOL_SNAPSHOT_LOCK, revert->why);
}

bool tool_revert_run(const struct tool_revert *revert)
{
    const struct tool_directory *snapshots = revert->snapshots;
    TOOL_DIRECTORY(staged);
    TEXT(ignored, 1);
    bool is_done =
        tool_clone_stage(snapshots, STAGED, &staged, revert->why) &&
        tool_revert_stage(revert, &staged) &&
        (revert->only != NULL || tool_snapshot_vm_keep_present(revert->directory, &staged,
                                                               revert->vm_record, revert->why)) &&
        check_all(revert, &staged) && move_all(revert, &staged) &&
        tool_revert_directories(revert) &&
        tool_lock_check(revert->lock, snapshots, TOOL_SNAPSHOT_LOCK, revert->why);
    if (staged.fd >= 0 && tool_lock_check(revert->lock, snapshots, TOOL_SNAPSHOT_LOCK, &ignored))
        tool_tree_remove(snapshots, staged.name, false, &ignored); // else the next command does
    return is_done && tool_tree_sync(revert->directory, revert->why);
}

// Only the user who staged the files could reach them. Root completes no revert of another user,
// who could have put anything there.
static bool complete(const struct tool_directory *directory, const struct tool_directory *committed,
                     struct text *why)
{
    struct level top = {.to = directory, .why = why, .unchanged_since = &committed->status.st_ctim};
    if (committed->status.st_uid != geteuid() || (committed->status.st_mode & 0077) != 0)
        return tool_tree_refuse(why, committed, NULL, "it was started by another user");
    return check_directory(&top, committed) && move_directory(&top, committed) &&
           tool_tree_sync(directory, why);
}

void tool_revert_recover(const struct tool_directory *directory,
                         const struct tool_directory *snapshots)
{
    struct stat status;
    TOOL_DIRECTORY(committed);
    TEXT(why, TOOL_TREE_WHY_BYTES);
    TEXT(ignored, 1);
    if (fstatat(snapshots->fd, COMMITTED, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return;
    text_add(&why, "an interrupted revert stays incomplete: ");
    bool is_complete = tool_tree_enter(snapshots, COMMITTED, &committed, &why) &&
                       complete(directory, &committed, &why);
    tool_tree_warn(directory, NULL, is_complete ? "completed an interrupted revert" : why.bytes);
    // Renamed first: the rest of a removal that is interrupted must not look like a revert.
    if (tool_tree_remove(snapshots, STAGED, false, &ignored) &&
        renameat(snapshots->fd, COMMITTED, snapshots->fd, STAGED) == 0)
        tool_tree_remove(snapshots, STAGED, false, &ignored);
}
