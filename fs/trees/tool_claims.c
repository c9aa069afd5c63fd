// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_claims.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "fs/protocol/csi_folder.h"
#include "fs/protocol/persistent_id.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_path.h"

enum { LEVELS_PER_PASS = 256 };

bool tool_claims_find(const struct tool_directory *directory, enum tool_claims_scope *scope,
                      struct text *why)
{
    static const char folder[] = "/" CSI_FOLDER "/" CSI_CLAIMS;
    char path[PATH_MAX];
    struct statx top;
    *scope = TOOL_CLAIMS_NONE;
    if (path_of_found(directory->fd, path) != 0)
        return errno == ENAMETOOLONG || tool_tree_fail(why, directory, NULL, "cannot resolve it");
    char *found = strstr(path, folder);
    const char *rest = found != NULL ? found + strlen(folder) : NULL;
    if (rest == NULL ||
        (*rest != '\0' && (*rest != '/' || rest[1] == '.' || strchr(rest + 1, '/') != NULL)))
        return true;
    found[1] = '\0';
    if (statx(AT_FDCWD, path, 0, 0, &top) != 0)
        return tool_tree_fail(why, directory, NULL, "cannot examine its volume");
    if ((top.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0)
        *scope = *rest == '\0' ? TOOL_CLAIMS_ALL : TOOL_CLAIMS_ONE;
    return true;
}

int tool_claims_open(int directory, const char *name, int flags)
{
    struct stat status;
    int file = path_beneath_open(directory, name, flags, 0);
    if (file != -EMLINK || strchr(name, '/') != NULL)
        return file;
    CLEANUP_CLOSE int found = tool_tree_peek(directory, name, &status);
    if (found < 0 || !S_ISREG(status.st_mode))
        return found < 0 ? -errno : -(errno = ENXIO);
    file = open(tool_path_of_fd(found).bytes, flags | O_CLOEXEC);
    return file >= 0 ? file : -errno;
}

// --- removing ------------------------------------------------------------------------------------

struct pruning {
    const struct tool_directory *top;
    bool has_moved;
    struct text *why;
};

// A pod can protect directories, and nest them without limit. What is too deep for one pass moves
// to the top.
static bool prune(void *context, const struct tool_directory *parent, const char *name,
                  unsigned char type)
{
    struct pruning *pruning = context;
    TOOL_DIRECTORY(directory);
    if (type != DT_DIR)
        return true;
    if (!tool_tree_enter(parent, name, &directory, pruning->why))
        return false;
    if ((tool_tree_flags(directory.fd) & (FS_IMMUTABLE_FL | FS_APPEND_FL)) != 0 &&
        ioctl(directory.fd, FS_IOC_SETFLAGS, &(int){0}) != 0)
        return tool_tree_fail(pruning->why, parent, name, "cannot clear its flags");
    if (directory.depth - pruning->top->depth == LEVELS_PER_PASS) {
        char unique[PERSISTENT_ID_BYTES];
        persistent_id_make(unique);
        pruning->has_moved = true;
        return renameat(parent->fd, name, pruning->top->fd, unique) == 0 ||
               tool_tree_fail(pruning->why, parent, name, "cannot move it");
    }
    return tool_tree_visit(&directory, prune, pruning, pruning->why) &&
           (path_beneath_remove_tree(parent->fd, name, name) == 0 ||
            tool_tree_fail(pruning->why, parent, name, "cannot remove it"));
}

static bool remove_subdirectories(const struct tool_directory *parent, const char *name,
                                  struct text *why)
{
    TOOL_DIRECTORY(top);
    struct pruning pruning = {&top, true, why};
    bool is_good = tool_tree_enter(parent, name, &top, why);
    while (is_good && pruning.has_moved) {
        pruning.has_moved = false;
        is_good = tool_tree_visit(&top, prune, &pruning, why);
    }
    return is_good;
}

bool tool_claims_remove(const struct tool_directory *parent, const char *name, struct text *why)
{
    int result = path_beneath_remove_tree(parent->fd, name, name);
    if (result == -ENAMETOOLONG || result == -EPERM) {
        if (!remove_subdirectories(parent, name, why))
            return false;
        result = path_beneath_remove_tree(parent->fd, name, name);
    }
    return result == 0 || tool_tree_fail(why, parent, name, "cannot remove it");
}

// --- protecting ----------------------------------------------------------------------------------

static bool protect_entry(void *why, const struct tool_directory *parent, const char *name,
                          unsigned char type)
{
    struct stat status;
    TOOL_DIRECTORY(directory);
    if (type == DT_DIR)
        return tool_tree_enter(parent, name, &directory, why) &&
               tool_claims_protect(&directory, why);
    if (type != DT_REG)
        return true;
    CLEANUP_CLOSE int file = tool_claims_open(parent->fd, name, O_RDONLY);
    return (file >= 0 && fstat(file, &status) == 0 &&
            (status.st_nlink > 1 || tool_attributes_protect(file) == 0)) ||
           tool_tree_fail(why, parent, name, "cannot make it read-only");
}

bool tool_claims_protect(const struct tool_directory *copy, struct text *why)
{
    return tool_tree_visit(copy, protect_entry, why, why);
}

// --- cloning -------------------------------------------------------------------------------------

struct measure {
    const struct tool_directory *original;
    unsigned top_depth;
    size_t name_count;
    struct text *why;
};

static bool measure_entry(void *context, const struct tool_directory *parent, const char *name,
                          unsigned char type)
{
    struct measure *measure = context;
    TOOL_DIRECTORY(directory);
    if (++measure->name_count > TOOL_CLAIMS_NAMES_MAX)
        return tool_tree_refuse(measure->why, measure->original, NULL, "it has more than %d names",
                                TOOL_CLAIMS_NAMES_MAX);
    if (type != DT_DIR)
        return true;
    if (parent->depth - measure->top_depth == TOOL_CLAIMS_DEPTH_MAX)
        return tool_tree_refuse(measure->why, measure->original, NULL,
                                "it is more than %d directories deep", TOOL_CLAIMS_DEPTH_MAX);
    return tool_tree_enter(parent, name, &directory, measure->why) &&
           tool_tree_visit(&directory, measure_entry, measure, measure->why);
}

static bool clone_file(const struct tool_directory *claim, const char *name,
                       const struct tool_directory *copy, struct text *why)
{
    return tool_clone_fill(&(struct tool_clone){.source = claim, .only = name, .why = why}, copy);
}

// The copy is measured, because the original keeps changing.
static bool clone_content(const struct tool_directory *claim, const struct tool_directory *copy,
                          struct text *why)
{
    TOOL_DIRECTORY(from);
    TOOL_DIRECTORY(to);
    if (faccessat(claim->fd, CSI_DATA, F_OK, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT)
        return clone_file(claim, CSI_DISK, copy, why);
    struct tool_clone clone = {.source = &from, .why = why, .is_verbatim = true};
    return tool_tree_enter(claim, CSI_DATA, &from, why) &&
           tool_clone_stage(copy, CSI_DATA, &to, why) && tool_clone_fill(&clone, &to) &&
           tool_tree_visit(&to, measure_entry, &(struct measure){&from, to.depth, 0, why}, why);
}

// The record comes last, because a claim grows there first.
static bool clone_claim(const struct tool_directory *claim, const struct tool_directory *copy,
                        struct text *why)
{
    return clone_content(claim, copy, why) && clone_file(claim, CSI_RECORD, copy, why);
}

// A claim loses its name before its files, so one that still has it was whole all along. `claim`
// is not open if that has failed.
static bool check_gone(const struct tool_directory *claim, bool *is_gone, struct text *why)
{
    struct statx named;
    int parent = claim->parent != NULL ? claim->parent->fd : AT_FDCWD;
    bool is_found = statx(parent, claim->name, AT_STATX_FORCE_SYNC, STATX_INO, &named) == 0;
    *is_gone = !is_found || (claim->fd >= 0 && named.stx_ino != claim->status.st_ino);
    return is_found || errno == ENOENT || tool_tree_fail(why, claim, NULL, "cannot examine it");
}

struct filling {
    const struct tool_directory *staged;
    struct text *lacking, *why;
};

// The record tells an import which claim is missing.
static bool note_lacking(const struct filling *filling, const struct tool_directory *claim,
                         const struct text *cause)
{
    TOOL_DIRECTORY(copy);
    TEXT(ignored, 1); // an import reports a missing record too
    text_add(filling->lacking, "%s%s", filling->lacking->length > 0 ? "; " : "", cause->bytes);
    if (!tool_clone_stage(filling->staged, claim->name, &copy, filling->why))
        return false;
    return clone_file(claim, CSI_RECORD, &copy, &ignored) ||
           tool_claims_remove(&copy, CSI_RECORD, filling->why);
}

static bool add_claim(void *context, const struct tool_directory *claims, const char *name,
                      unsigned char type)
{
    const struct filling *filling = context;
    bool is_gone;
    TOOL_DIRECTORY(claim);
    TOOL_DIRECTORY(copy);
    TEXT(cause, TOOL_TREE_WHY_BYTES);
    if (type != DT_DIR || *name == '.')
        return true;
    bool is_cloned = tool_tree_enter(claims, name, &claim, &cause) &&
                     tool_clone_stage(filling->staged, name, &copy, &cause) &&
                     clone_claim(&claim, &copy, &cause);
    if (!check_gone(&claim, &is_gone, filling->why))
        return false;
    if (is_cloned && !is_gone)
        return true;
    if (!is_gone && filling->lacking == NULL) {
        text_add(filling->why, "%s", cause.bytes);
        return false;
    }
    return tool_claims_remove(filling->staged, name, filling->why) &&
           (is_gone || note_lacking(filling, &claim, &cause));
}

bool tool_claims_fill(const struct tool_directory *directory, enum tool_claims_scope scope,
                      const struct tool_directory *staged, struct text *lacking, struct text *why)
{
    bool is_gone;
    if (scope == TOOL_CLAIMS_ALL)
        return tool_tree_visit(directory, add_claim, &(struct filling){staged, lacking, why}, why);
    return clone_claim(directory, staged, why) && check_gone(directory, &is_gone, why) &&
           (!is_gone || tool_tree_refuse(why, directory, NULL, "it has just been deleted"));
}
