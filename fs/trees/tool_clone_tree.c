// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_clone_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/copying/file_copy.h"
#include "fs/protocol/csi_folder.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_claims.h"
#include "fs/trees/tool_tree_stamp.h"

// Beside a verbatim clone while it is filled: a link to the copy of each file that has several
// names, under its source's inode number. The group keeps the sources open, so none is reused.
#define LINKS ".links"

// --- names and checks ----------------------------------------------------------------------------

struct tool_clone_name tool_clone_hidden_name(const char *name, const char *suffix)
{
    struct tool_clone_name hidden;
    snprintf(hidden.bytes, sizeof(hidden.bytes), ".%.*s%s", NAME_MAX, name, suffix);
    return hidden;
}

bool tool_clone_is_of_storage_move(const struct tool_directory *directory, const char *name)
{
    return left_out_is_of_storage_move(name, true) &&
           left_out_is_of_storage_move(
               name, faccessat(directory->fd, LEFT_OUT_VM_RECORD, F_OK, AT_SYMLINK_NOFOLLOW) == 0);
}

bool tool_clone_check_free(const struct tool_directory *parent, const char *name, struct text *why)
{
    struct stat status;
    if (fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) == 0)
        errno = EEXIST;
    return errno == ENOENT || tool_tree_fail(why, parent, name, "cannot create it");
}

bool tool_clone_check_mount(const struct tool_directory *directory, struct text *why)
{
    struct statfs system;
    if (fstatfs(directory->fd, &system) != 0)
        return tool_tree_fail(why, directory, NULL, "cannot examine the file system");
    return system.f_type == FUSE_SUPER_MAGIC ||
           tool_tree_refuse(why, directory, NULL, "not on a lunfs mount");
}

const char *tool_clone_error_text(void)
{
    switch (errno) {
    case ENOTTY:
    case EXDEV:
        return "both must be on one lunfs mount; copy it instead";
    case E2BIG:
        return "too many files for one clone";
    case EAGAIN:
        return "the tree could not be locked, or the daemon was restarted; try again";
    case ENOMEM:
        return "the clones under way on this node would need more than a quarter of its memory, "
               "or half of what is available";
    case EMLINK:
        return "it has a hard link to a file that the directory's owner may not read";
    case ENFILE:
        return "too many files are being cloned on this node; try again later";
    case EINVAL:
        return "the daemon was restarted during the clone; try again";
    default:
        return strerror(errno);
    }
}

static void forget_failure(const struct tool_clone *clone)
{
    text_init(clone->why, clone->why->bytes, clone->why->capacity);
}

// A directory that is removed during the survey needs none.
static bool excuse_removal(const struct tool_clone *clone)
{
    if (errno != ENOENT && errno != ESTALE)
        return false;
    forget_failure(clone);
    return true;
}

// --- survey --------------------------------------------------------------------------------------

struct survey {
    struct tool_clone *clone;
    struct tool_locks *locks;
    size_t file_count;
};

static bool is_snapshot(const struct tool_directory *directory)
{
    struct stat above, snapshots;
    return fstatat(directory->fd, "..", &above, 0) == 0 &&
           fstatat(directory->fd, "../../" TOOL_SNAPSHOTS, &snapshots, AT_SYMLINK_NOFOLLOW) == 0 &&
           above.st_ino == snapshots.st_ino;
}

// Any user can make a link that looks like one. A snapshot's may lead to a volume that is not
// mounted, and its clone must then fail.
static bool leads_to_annex(const struct tool_directory *parent, const char *name)
{
    if (!annex_is_link(parent->fd, name))
        return false;
    CLEANUP_CLOSE int file = annex_open(parent->fd, name, O_RDONLY);
    return file >= 0 || (file != -ELOOP && is_snapshot(parent));
}

static bool survey_entry(void *context, const struct tool_directory *parent, const char *name,
                         unsigned char type)
{
    struct survey *survey = context;
    struct tool_clone *clone = survey->clone;
    TOOL_DIRECTORY(directory);
    if (!clone->is_verbatim && left_out_is_reserved(name)) {
        if (type != DT_DIR && !left_out_is_hidden_name(name, TOOL_CLONE_LOCK) &&
            strcmp(name, TOOL_CLONE_MEMBERS) != 0)
            tool_tree_warn(parent, name, "skipped, because its name is reserved");
        else if (strcmp(name, CSI_FOLDER) == 0)
            tool_tree_warn(parent, name, "skipped, because it holds the claims of Kubernetes");
        return true;
    }
    if (type == DT_LNK && !clone->is_verbatim && leads_to_annex(parent, name))
        clone->has_annex_links = true;
    errno = E2BIG; // of both limits
    if (type == DT_REG && ++survey->file_count > LUNFS_CLONE_FILES_MAX)
        return tool_tree_refuse(clone->why, clone->source, NULL,
                                "a clone or snapshot can hold at most %d files",
                                LUNFS_CLONE_FILES_MAX);
    if (type != DT_DIR)
        return true;
    if (parent->depth - clone->source->depth == TOOL_TREE_DEPTH_MAX)
        return tool_tree_refuse_depth(clone->why, parent, name);
    return (tool_tree_enter(parent, name, &directory, clone->why) &&
            (clone->is_verbatim || tool_locks_share(survey->locks, &directory, clone->why)) &&
            tool_tree_visit(&directory, survey_entry, survey, clone->why)) ||
           excuse_removal(clone);
}

bool tool_clone_survey(struct tool_clone *clone, struct tool_locks *locks)
{
    struct survey survey = {clone, locks, 0};
    if (clone->only != NULL)
        return !left_out_is_reserved(clone->only) ||
               tool_tree_refuse(clone->why, clone->source, clone->only, "the name is reserved");
    return tool_tree_visit(clone->source, survey_entry, &survey, clone->why);
}

// --- stage and publish ---------------------------------------------------------------------------

static bool refuse_entry(void *why, const struct tool_directory *directory, const char *name,
                         unsigned char type)
{
    (void)name, (void)type;
    return tool_tree_refuse(why, directory, NULL, "it was replaced by another directory");
}

// The owner of `parent` can put another directory in its place before it is opened.
bool tool_clone_stage(const struct tool_directory *parent, const char *partial,
                      struct tool_directory *staged, struct text *why)
{
    if (mkdirat(parent->fd, partial, 0700) != 0)
        return tool_tree_fail(why, parent, partial, "cannot create the directory");
    if (!tool_tree_enter(parent, partial, staged, why))
        return false;
    if (staged->status.st_uid != geteuid() || (staged->status.st_mode & 0077) != 0)
        return refuse_entry(why, staged, NULL, DT_UNKNOWN);
    return tool_tree_visit(staged, refuse_entry, why, why) &&
           (tool_attributes_drop_acls(staged->fd, true) == 0 ||
            tool_tree_fail(why, staged, NULL, "cannot remove the inherited ACL"));
}

static bool has_name(const struct tool_directory *directory, const char *name)
{
    struct stat named;
    return fstatat(directory->parent->fd, name, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
           named.st_ino == directory->status.st_ino;
}

bool tool_clone_publish(const struct tool_clone *clone, const struct tool_directory *staged,
                        const char *name)
{
    const struct tool_directory *source = clone->source, *parent = staged->parent;
    if (tool_attributes_copy(source->fd, &source->status, staged->fd) != 0 ||
        tool_attributes_set_times(staged->fd, &source->status) != 0)
        return tool_tree_fail(clone->why, source, NULL, "cannot copy its attributes");
    if (!has_name(staged, staged->name))
        return refuse_entry(clone->why, staged, NULL, DT_UNKNOWN);
    if (renameat2(parent->fd, staged->name, parent->fd, name, RENAME_NOREPLACE) != 0)
        return tool_tree_fail(clone->why, parent, name, "cannot create it");
    return tool_tree_sync(staged, clone->why);
}

// --- fill ----------------------------------------------------------------------------------------

// The first pair stays open: the source's token names the group, and the target starts it.
struct group {
    int first_from, first_to;
    uint64_t token;
};

// One directory that is being filled.
struct level {
    struct tool_clone *clone;
    struct group *group;
    const struct tool_directory *to, *replaced, *staged;
};

static bool fail(const struct level *level, const struct tool_clone_entry *entry, const char *what)
{
    return tool_tree_fail(level->clone->why, entry->directory, entry->name, what);
}

// Everything but the times of a regular file, which the daemon sets.
static bool copy_attributes(struct tool_clone *clone, const struct tool_clone_entry *entry)
{
    bool is_copied = tool_attributes_copy(entry->from, &entry->status, entry->to) == 0 &&
                     (S_ISREG(entry->status.st_mode) ||
                      tool_attributes_set_times(entry->to, &entry->status) == 0);
    return is_copied ||
           tool_tree_fail(clone->why, entry->directory, entry->name, "cannot copy its attributes");
}

static bool finish(const struct level *level, const struct tool_clone_entry *entry)
{
    struct tool_clone *clone = level->clone;
    return (clone->finish != NULL ? clone->finish : copy_attributes)(clone, entry);
}

static bool join_group(const struct level *level, const struct tool_clone_entry *entry)
{
    struct group *group = level->group;
    struct lunfs_clone_part part;
    if (ioctl(entry->from, LUNFS_IOC_CLONE_SOURCE, &part.source) != 0)
        return tool_tree_refuse(level->clone->why, entry->directory, entry->name,
                                "cannot clone it: %s", tool_clone_error_text());
    if (group->first_from < 0) {
        *group = (struct group){fcntl(entry->from, F_DUPFD_CLOEXEC, 0),
                                fcntl(entry->to, F_DUPFD_CLOEXEC, 0), part.source};
        if (group->first_from < 0 || group->first_to < 0)
            return fail(level, entry, "cannot keep it open");
    }
    part.group = group->token;
    if (ioctl(entry->to, LUNFS_IOC_CLONE_ADD, &part) == 0)
        return true;
    return tool_tree_refuse(level->clone->why, entry->directory, entry->name, "cannot clone it: %s",
                            tool_clone_error_text());
}

static bool add_clone(const struct level *level, struct tool_clone_entry *entry, int from)
{
    CLEANUP_CLOSE int to =
        openat(level->to->fd, entry->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to < 0)
        return fail(level, entry, "cannot create its clone");
    entry->from = from;
    entry->to = to;
    return join_group(level, entry) && finish(level, entry);
}

// As separate files, the names would each count against the tenant's quota.
static bool add_linked(const struct level *level, struct tool_clone_entry *entry, int from)
{
    int beside = level->staged->parent->fd;
    TEXT(path, 32);
    text_add(&path, LINKS "/%llu", (unsigned long long)entry->status.st_ino);
    if (linkat(beside, path.bytes, level->to->fd, entry->name, 0) == 0)
        return true;
    if (errno != ENOENT || (mkdirat(beside, LINKS, 0700) != 0 && errno != EEXIST))
        return fail(level, entry, "cannot link its clone");
    return add_clone(level, entry, from) &&
           (linkat(level->to->fd, entry->name, beside, path.bytes, 0) == 0 ||
            fail(level, entry, "cannot link its clone"));
}

static bool add_open_file(const struct level *level, struct tool_clone_entry *entry, int from)
{
    if (from < 0)
        errno = -from;
    if (from < 0 || fstat(from, &entry->status) != 0)
        return fail(level, entry, "cannot open it");
    return level->clone->is_verbatim && entry->status.st_nlink > 1 ? add_linked(level, entry, from)
                                                                   : add_clone(level, entry, from);
}

static bool add_file(const struct level *level, struct tool_clone_entry *entry)
{
    int directory = entry->directory->fd;
    CLEANUP_CLOSE int from = level->clone->is_verbatim
                                 ? tool_claims_open(directory, entry->name, O_RDONLY)
                                 : path_beneath_open(directory, entry->name, O_RDONLY, 0);
    return add_open_file(level, entry, from);
}

static int copy_link(int link, int directory, const char *name)
{
    CLEANUP_FREE char *target = memory_new(PATH_MAX + 1);
    return readlinkat(link, "", target, PATH_MAX) < 0 ? -1 : symlinkat(target, directory, name);
}

// A symbolic link, device, FIFO or socket is made anew; the original is never opened.
static bool add_special(const struct level *level, struct tool_clone_entry *entry)
{
    struct stat made;
    const struct stat *status = &entry->status;
    CLEANUP_CLOSE int from = tool_tree_peek(entry->directory->fd, entry->name, &entry->status);
    if (from < 0)
        return fail(level, entry, "cannot open it");
    errno = EAGAIN;
    if (S_ISREG(status->st_mode) || S_ISDIR(status->st_mode))
        return fail(level, entry, "it was replaced during the clone");
    int result = S_ISLNK(status->st_mode)
                     ? copy_link(from, level->to->fd, entry->name)
                     : mknodat(level->to->fd, entry->name, (status->st_mode & S_IFMT) | 0600,
                               status->st_rdev);
    CLEANUP_CLOSE int to = result == 0 ? tool_tree_peek(level->to->fd, entry->name, &made) : -1;
    if (to < 0)
        return fail(level, entry, "cannot create its copy");
    entry->from = from;
    entry->to = to;
    return finish(level, entry);
}

// The link would give the copy a file that is read-only, and is deleted with its snapshot.
static bool add_annexed(const struct level *level, struct tool_clone_entry *entry)
{
    struct copier copier = {.stop = NULL};
    CLEANUP_CLOSE int from = annex_open(entry->directory->fd, entry->name, O_RDONLY);
    if (from == -ELOOP)
        return add_special(level, entry);
    if (from < 0 || fstat(from, &entry->status) != 0)
        return fail(level, entry, "cannot open it on its volume");
    CLEANUP_CLOSE int to =
        openat(level->to->fd, entry->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to < 0 || (errno = -file_copy(&copier, -1, from, to)) != 0 ||
        tool_attributes_set_times(to, &entry->status) != 0)
        return fail(level, entry, "cannot copy it from its volume");
    entry->from = from;
    entry->to = to;
    return finish(level, entry) && (fsync(to) == 0 || fail(level, entry, "cannot flush its copy"));
}

// A file cannot be moved into a directory of another project.
static bool adopt_project(const struct level *level)
{
    struct fsxattr wanted;
    if (level->replaced == NULL || ioctl(level->replaced->fd, FS_IOC_FSGETXATTR, &wanted) != 0 ||
        (wanted.fsx_xflags & FS_XFLAG_PROJINHERIT) == 0)
        return true;
    wanted.fsx_xflags = FS_XFLAG_PROJINHERIT;
    return ioctl(level->to->fd, FS_IOC_FSSETXATTR, &wanted) == 0 ||
           tool_tree_fail(level->clone->why, level->replaced, NULL, "cannot copy its project");
}

static bool add_entry(void *context, const struct tool_directory *directory, const char *name,
                      unsigned char type);

static bool is_directory(const struct tool_directory *parent, const char *name)
{
    struct stat status;
    return fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(status.st_mode);
}

static bool add_directory(const struct level *level, struct tool_clone_entry *entry)
{
    struct text *why = level->clone->why;
    struct level below = *level;
    TOOL_DIRECTORY(from);
    TOOL_DIRECTORY(to);
    TOOL_DIRECTORY(replaced);
    bool replaces = level->replaced != NULL && is_directory(level->replaced, entry->name);
    if (!tool_tree_enter(entry->directory, entry->name, &from, why))
        return false;
    if (replaces && !tool_tree_enter(level->replaced, entry->name, &replaced, why))
        return false;
    if (mkdirat(level->to->fd, entry->name, 0700) != 0)
        return fail(level, entry, "cannot create its copy");
    below.to = &to;
    below.replaced = replaces ? &replaced : NULL;
    if (!tool_tree_enter(level->to, entry->name, &to, why) || !adopt_project(&below) ||
        !tool_tree_visit(&from, add_entry, &below, why))
        return false;
    entry->from = from.fd;
    entry->to = to.fd;
    entry->status = from.status;
    return finish(level, entry);
}

static bool add_entry(void *context, const struct tool_directory *directory, const char *name,
                      unsigned char type)
{
    const struct level *level = context;
    struct tool_clone_entry entry = {directory, name, .replaced = level->replaced};
    bool has_meanings = !level->clone->is_verbatim;
    if (has_meanings && left_out_is_reserved(name))
        return true;
    if (type == DT_REG)
        return (has_meanings && level->clone->only == NULL &&
                tool_clone_is_of_storage_move(directory, name)) ||
               add_file(level, &entry);
    if (type == DT_LNK && has_meanings && !level->clone->keeps_links &&
        annex_is_link(directory->fd, name))
        return add_annexed(level, &entry);
    return type == DT_DIR ? add_directory(level, &entry) : add_special(level, &entry);
}

static bool add_only(struct level *level)
{
    const struct tool_clone *clone = level->clone;
    struct stat status;
    if (fstatat(clone->source->fd, clone->only, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return tool_tree_fail(clone->why, clone->source, clone->only, "cannot open it");
    return add_entry(level, clone->source, clone->only, IFTODT(status.st_mode));
}

static bool add_extras(struct level *top)
{
    const struct tool_clone *clone = top->clone;
    bool is_good = true;
    for (size_t i = 0; i < clone->extra_count && is_good; i++) {
        struct tool_clone_entry entry = {.directory = clone->source, .name = clone->extras[i].name};
        is_good = add_open_file(top, &entry, clone->extras[i].file);
    }
    return is_good;
}

static bool refuse_clone(const struct tool_clone *clone)
{
    return tool_tree_refuse(clone->why, clone->source, clone->only, "cannot clone it: %s",
                            tool_clone_error_text());
}

static bool finish_verbatim(const struct level *top)
{
    const struct tool_directory *source = top->clone->source, *parent = top->staged->parent;
    struct tool_clone_entry entry = {source, ".", source->fd, top->staged->fd, {}, NULL};
    if (fstat(source->fd, &entry.status) != 0)
        return fail(top, &entry, "cannot examine it");
    return finish(top, &entry) &&
           (path_beneath_remove_tree(parent->fd, LINKS, NULL) == 0 ||
            tool_tree_fail(top->clone->why, parent, LINKS, "cannot remove it"));
}

static bool copy_by_names(struct level *top)
{
    struct tool_clone *clone = top->clone;
    struct group *group = top->group;
    return adopt_project(top) &&
           (clone->has_only_extras ||
            (clone->only != NULL ? add_only(top)
                                 : tool_tree_visit(clone->source, add_entry, top, clone->why))) &&
           add_extras(top) &&
           (group->first_to < 0 ||
            ioctl(group->first_to, LUNFS_IOC_CLONE_GROUP, &group->token) == 0 ||
            refuse_clone(clone));
}

// --- one instant (rule 160) ----------------------------------------------------------------------

enum { ATTEMPTS_MAX = 4 };

static bool refuse_changing(const struct tool_clone *clone)
{
    forget_failure(clone);
    errno = EAGAIN;
    return tool_tree_refuse(clone->why, clone->source, NULL,
                            "its names or permissions kept changing during the clone; try again, "
                            "or run the command as root with lunfsd 0.5.0 or later");
}

static bool take_stamp(const struct tool_clone *clone, uint64_t *stamp)
{
    return tool_tree_stamp(clone->source, clone->is_verbatim, stamp, clone->why) ||
           ((errno == ENOENT || errno == ESTALE) && refuse_changing(clone));
}

// The clones are made between the two stamps. A failure may be the effect of a change.
static bool copy_if_still(struct level *top)
{
    struct tool_clone *clone = top->clone;
    uint64_t before, after;
    if ((clone->is_verbatim && !tool_clone_survey(clone, NULL)) || !take_stamp(clone, &before))
        return false;
    bool is_copied = copy_by_names(top);
    int error = errno;
    if (!take_stamp(clone, &after))
        return false;
    if (after != before)
        return refuse_changing(clone);
    errno = error;
    return is_copied && (!clone->is_verbatim || finish_verbatim(top));
}

// The daemon's memory is locked, and the kernel would kill VMs rather than the daemon.
static uint64_t memory_bytes_max(void)
{
    static const char key[] = "MemAvailable:";
    char line[128];
    uint64_t page_bytes = (uint64_t)getpagesize();
    uint64_t available_bytes = (uint64_t)sysconf(_SC_AVPHYS_PAGES) * page_bytes;
    FILE *file = fopen("/proc/meminfo", "re");
    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        if (strncmp(line, key, strlen(key)) == 0)
            available_bytes = strtoull(line + strlen(key), NULL, 10) * 1024;
    }
    if (file != NULL)
        fclose(file);
    uint64_t physical_bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * page_bytes;
    return MIN(physical_bytes / 4, available_bytes / 2);
}

static bool ask_daemon(struct level *top)
{
    const struct tool_clone *clone = top->clone;
    if (!add_extras(top))
        return false;
    struct lunfs_clone_tree tree = {
        .target = top->staged->status.st_ino,
        .group = top->group->token,
        .memory_bytes_max = memory_bytes_max(),
        .flags = clone->is_verbatim ? LUNFS_CLONE_VERBATIM : 0,
    };
    errno = EXDEV;
    return (top->staged->status.st_dev == clone->source->status.st_dev &&
            ioctl(clone->source->fd, LUNFS_IOC_CLONE_TREE, &tree) == 0) ||
           refuse_clone(clone);
}

// The daemon checks the caller's privilege first, and then the flags.
static bool can_ask_daemon(const struct tool_clone *clone)
{
    struct lunfs_clone_tree invalid = {.flags = UINT64_MAX};
    return !clone->has_annex_links &&
           ioctl(clone->source->fd, LUNFS_IOC_CLONE_TREE, &invalid) != 0 && errno == EINVAL;
}

static bool fill_by(bool (*way)(struct level *top), struct tool_clone *clone,
                    const struct tool_directory *staged)
{
    struct group group = {-1, -1, 0};
    struct level top = {clone, &group, staged, clone->replaced, staged};
    bool is_good = way(&top);
    int error = errno;
    cleanup_close_descriptor(&group.first_from);
    cleanup_close_descriptor(&group.first_to);
    errno = error;
    return is_good;
}

static bool remove_entry(void *why, const struct tool_directory *staged, const char *name,
                         unsigned char type)
{
    (void)type;
    return tool_tree_remove(staged, name, false, why);
}

// One file has no names that could change, and the source of a revert is a snapshot.
bool tool_clone_fill(struct tool_clone *clone, const struct tool_directory *staged)
{
    if (clone->only != NULL || clone->has_only_extras || clone->replaced != NULL)
        return fill_by(copy_by_names, clone, staged);
    for (unsigned attempt = 1;; attempt++) {
        if (fill_by(can_ask_daemon(clone) ? ask_daemon : copy_if_still, clone, staged))
            return true;
        if (errno != EAGAIN || attempt == ATTEMPTS_MAX)
            return false;
        forget_failure(clone);
        if (!tool_tree_visit(staged, remove_entry, clone->why, clone->why) ||
            (clone->is_verbatim && !tool_tree_remove(staged->parent, LINKS, false, clone->why)))
            return false;
    }
}
