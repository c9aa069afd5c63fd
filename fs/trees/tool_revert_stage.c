// SPDX-License-Identifier: Apache-2.0
// Older versions of lunfs kept only owner and mode in a snapshot. For such a *bare* entry the file
// that it replaces supplies the rest.
#include "fs/trees/tool_revert_stage.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/file_identity.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_revert_chains.h"

enum { WRITE_BITS = S_IWUSR | S_IWGRP | S_IWOTH };

// A clone that gets other times than its source has, once the daemon has made it.
struct late_times {
    int file;
    struct stat status;
};

struct staging {
    struct tool_clone clone; // first
    const struct tool_revert *revert;
    struct late_times *late;
    size_t late_count;
};

// The file that an entry replaces.
struct present {
    int file; // O_PATH; -1: there is none of the same type
    struct stat status;
};

// --- bare entries --------------------------------------------------------------------------------

static bool is_before(struct timespec a, struct timespec b)
{
    return a.tv_sec < b.tv_sec || (a.tv_sec == b.tv_sec && a.tv_nsec < b.tv_nsec);
}

// Zero if it is unknown.
static struct timespec birth_of(int file)
{
    struct file_identity found;
    return file_identity_read(file, &found) == 0 ? found.born : (struct timespec){0, 0};
}

// Those versions made no lock file, and left each copy with the time of the copying.
static bool is_bare(const struct tool_revert *revert, int file, const struct stat *status)
{
    struct timespec birth = birth_of(file);
    return !is_before(status->st_mtim, birth) && is_before(birth, birth_of(revert->lock));
}

// A VHD's child knows its parent by the modification time. An image that has not been written
// since the snapshot still has the right one.
static int keep_image_time(struct staging *staging, const struct tool_clone_entry *entry,
                           const struct present *present)
{
    if (!tool_revert_chains_is_image(entry->name) ||
        present->status.st_size != entry->status.st_size ||
        !is_before(present->status.st_mtim, birth_of(entry->from)))
        return 0;
    int file = fcntl(entry->to, F_DUPFD_CLOEXEC, 0);
    if (file < 0)
        return -1;
    staging->late = memory_resize(staging->late, staging->late_count + 1, sizeof(*staging->late));
    staging->late[staging->late_count++] = (struct late_times){file, present->status};
    return 0;
}

// --- what a user may have put into the snapshot --------------------------------------------------

static bool is_immutable(const struct tool_clone_entry *entry)
{
    return S_ISREG(entry->status.st_mode) && (tool_tree_flags(entry->from) & FS_IMMUTABLE_FL) != 0;
}

static bool is_foreign(const struct stat *in_snapshot, const struct stat *present)
{
    return geteuid() == 0 && in_snapshot->st_uid != 0 && in_snapshot->st_uid != present->st_uid;
}

// Users can add to their own directories of a snapshot, and make whole snapshots. Root must not
// carry that into another's directory, nor give it another's file. No user can make a file
// immutable.
static bool check_origin(const struct tool_revert *revert, const struct tool_clone_entry *entry,
                         const struct present *present)
{
    if (revert->is_forced || entry->replaced == NULL)
        return true;
    bool is_doubtful = is_foreign(&entry->directory->status, &entry->replaced->status) ||
                       (present->file >= 0 && is_foreign(&entry->status, &present->status));
    return !is_doubtful || is_immutable(entry) ||
           tool_tree_refuse(
               revert->why, entry->directory, entry->name,
               "a user may have added this file to the snapshot, and another user owns the file or "
               "directory at its destination; check it, then use --force");
}

// --- files ---------------------------------------------------------------------------------------

// Undoes tool_attributes_protect for a snapshot that an ordinary user made.
static void restore_write_bits(const struct tool_clone_entry *entry, const struct present *present,
                               struct tool_access *access)
{
    if (!S_ISREG(access->mode) || (access->mode & WRITE_BITS) != 0 || is_immutable(entry))
        return;
    int noted = tool_attributes_noted_write_bits(entry->from);
    mode_t guess = present->file >= 0 ? present->status.st_mode & WRITE_BITS : S_IWUSR;
    tool_access_set_mode(access, access->mode | (noted >= 0 ? (mode_t)noted : guess));
}

static void warn_of_access(const struct tool_directory *directory, const char *name)
{
    tool_tree_warn(directory, name,
                   "owner or permissions are not reverted, because that would widen access");
}

static int give_attributes(struct staging *staging, const struct tool_clone_entry *entry,
                           const struct present *present)
{
    struct tool_access access, limit;
    if (tool_attributes_read_access(entry->from, &entry->status, &access) != 0)
        return -1;
    restore_write_bits(entry, present, &access);
    if (present->file < 0)
        return tool_attributes_give(entry->from, entry->to, &access);
    if (tool_attributes_read_access(present->file, &present->status, &limit) != 0)
        return -1;
    if (S_ISREG(access.mode) && is_bare(staging->revert, entry->from, &entry->status)) {
        bool has_same_owner = access.uid == limit.uid && access.gid == limit.gid;
        limit.mode &= (has_same_owner ? access.mode : 0) | ~(mode_t)(S_ISUID | S_ISGID);
        return keep_image_time(staging, entry, present) != 0
                   ? -1
                   : tool_attributes_inherit(present->file, entry->to, &limit);
    }
    if (!tool_access_limit(&access, &limit))
        warn_of_access(entry->replaced, entry->name);
    return tool_attributes_give(entry->from, entry->to, &access);
}

// Only root may, and a daemon of 0.4.0 lacks the request. Quotas then count the whole clone.
static void claim_credit(const struct tool_clone_entry *entry, const struct present *present)
{
    uint64_t inode = present->status.st_ino;
    if (present->file >= 0 && S_ISREG(entry->status.st_mode) &&
        present->status.st_dev == entry->replaced->status.st_dev)
        ioctl(entry->to, LUNFS_IOC_CLONE_REPLACES, &inode);
}

static bool finish_entry(struct staging *staging, const struct tool_clone_entry *entry,
                         const struct present *present)
{
    const struct tool_revert *revert = staging->revert;
    if (S_ISDIR(entry->status.st_mode) && present->file >= 0)
        return true; // only its entries are moved
    if (!check_origin(revert, entry, present))
        return false;
    claim_credit(entry, present);
    bool is_given = give_attributes(staging, entry, present) == 0 &&
                    (S_ISREG(entry->status.st_mode) ||
                     tool_attributes_set_times(entry->to, &entry->status) == 0);
    return is_given ||
           tool_tree_fail(revert->why, entry->directory, entry->name, "cannot copy its attributes");
}

static bool finish(struct tool_clone *clone, const struct tool_clone_entry *entry)
{
    struct present present = {.file = -1};
    CLEANUP_CLOSE int file = -1;
    if (entry->replaced != NULL) {
        file = tool_tree_peek(entry->replaced->fd, entry->name, &present.status);
        if (file < 0 && errno != ENOENT)
            return tool_tree_fail(clone->why, entry->replaced, entry->name, "cannot examine it");
    }
    if (file >= 0 && ((present.status.st_mode ^ entry->status.st_mode) & S_IFMT) == 0)
        present.file = file;
    return finish_entry((struct staging *)clone, entry, &present);
}

bool tool_revert_stage(const struct tool_revert *revert, const struct tool_directory *staged)
{
    struct staging staging = {
        .clone = {.source = revert->snapshot,
                  .only = revert->only,
                  .why = revert->why,
                  .replaced = revert->directory,
                  .finish = finish,
                  .keeps_links = revert->keeps_links},
        .revert = revert,
    };
    bool is_good = tool_clone_fill(&staging.clone, staged);
    for (size_t i = 0; i < staging.late_count; i++) {
        const struct late_times *late = &staging.late[i];
        if (is_good && tool_attributes_set_times(late->file, &late->status) != 0)
            is_good = tool_tree_fail(revert->why, staged, NULL, "cannot set the time of an image");
        close(late->file);
    }
    free(staging.late);
    return is_good;
}

// --- directories ---------------------------------------------------------------------------------

struct level {
    const struct tool_revert *revert;
    const struct tool_directory *to;
};

// Not inlined: its ACLs would take 8 KiB of stack for each level of the tree.
__attribute__((noinline)) static int update_directory(const struct tool_directory *from,
                                                      const struct tool_directory *to)
{
    struct tool_access access, limit;
    if (tool_attributes_read_access(from->fd, &from->status, &access) != 0 ||
        tool_attributes_read_access(to->fd, &to->status, &limit) != 0)
        return -1;
    if (!tool_access_limit(&access, &limit))
        warn_of_access(to, NULL);
    if (tool_attributes_update(from->fd, to->fd, &access) != 0)
        return -1;
    return tool_attributes_set_times(to->fd, &from->status);
}

static bool revert_subdirectory(void *context, const struct tool_directory *parent,
                                const char *name, unsigned char type);

static bool revert_directory(const struct tool_revert *revert, const struct tool_directory *from,
                             const struct tool_directory *to)
{
    struct level level = {revert, to};
    if (!tool_tree_visit(from, revert_subdirectory, &level, revert->why))
        return false;
    bool may_change = geteuid() == 0 || geteuid() == to->status.st_uid;
    if (!may_change || is_bare(revert, from->fd, &from->status))
        return true;
    if (is_foreign(&from->status, &to->status)) {
        warn_of_access(to, NULL);
        return true;
    }
    return update_directory(from, to) == 0 ||
           tool_tree_fail(revert->why, to, NULL, "cannot revert its attributes");
}

static bool revert_subdirectory(void *context, const struct tool_directory *parent,
                                const char *name, unsigned char type)
{
    const struct level *level = context;
    struct text *why = level->revert->why;
    TOOL_DIRECTORY(from);
    TOOL_DIRECTORY(to);
    return type != DT_DIR || left_out_is_reserved(name) ||
           (tool_tree_enter(parent, name, &from, why) &&
            tool_tree_enter(level->to, name, &to, why) &&
            revert_directory(level->revert, &from, &to));
}

bool tool_revert_directories(const struct tool_revert *revert)
{
    return revert->only != NULL || revert_directory(revert, revert->snapshot, revert->directory);
}
