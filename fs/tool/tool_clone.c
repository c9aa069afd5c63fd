// SPDX-License-Identifier: Apache-2.0
// lunfs clone: a new file that shares the blocks of another one, or a new directory whose files do,
// all as of one moment. It gets its name when it is whole: what ends this program leaves no half of
// it under that name.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/descriptors.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/detailed_status.h"
#include "fs/trees/tool_attributes.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_path.h"
#include "fs/trees/tool_snapshot_vm.h"

struct request {
    const char *source;
    struct tool_directory parent; // of the target
    const char *name;
    struct tool_locks locks;
    struct text *why;
    bool lacks_space; // for the clone of a file
};

static bool fail(const struct request *request, const char *what, const char *cause)
{
    text_add(request->why, "%s: %s: %s", request->source, what, cause);
    return false;
}

// --- a file --------------------------------------------------------------------------------------

static bool clone_open(const struct request *request, int from, int to)
{
    uint64_t token;
    struct stat status;
    if (ioctl(from, LUNFS_IOC_CLONE_SOURCE, &token) != 0 || ioctl(to, LUNFS_IOC_CLONE, &token) != 0)
        return fail(request, "cannot clone it", tool_clone_error_text());
    if (fstat(from, &status) != 0 || tool_attributes_drop_acls(to, false) != 0 ||
        tool_attributes_copy(from, &status, to) != 0 || tool_attributes_set_times(to, &status) != 0)
        return fail(request, "cannot copy its attributes", strerror(errno));
    const struct tool_directory *parent = &request->parent;
    struct tool_path_of_fd unnamed = tool_path_of_fd(to);
    if (linkat(AT_FDCWD, unnamed.bytes, parent->fd, request->name, AT_SYMLINK_FOLLOW) != 0)
        return tool_tree_fail(request->why, parent, request->name, "cannot create it");
    return fsync(to) == 0 ||
           tool_tree_fail(request->why, parent, request->name, "cannot write it to the LUN");
}

static bool clone_file(const struct request *request, int found)
{
    CLEANUP_CLOSE int from = open(tool_path_of_fd(found).bytes, O_RDONLY | O_CLOEXEC);
    if (from < 0)
        return fail(request, "cannot open it", strerror(errno));
    CLEANUP_CLOSE int to = openat(request->parent.fd, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    if (to < 0)
        return tool_tree_fail(request->why, &request->parent, request->name, "cannot create it");
    return clone_open(request, from, to);
}

// --- a directory --------------------------------------------------------------------------------

// A lock file that nobody holds was left by a clone that was killed.
static bool clean_up_entry(void *context, const struct tool_directory *parent, const char *name,
                           unsigned char type)
{
    const struct tool_locks without_waiting = {.timeout_s = 0};
    struct stat status;
    char partial[NAME_MAX + 1];
    TEXT(ignored, 1);
    (void)context;
    if (type != DT_REG || !left_out_is_hidden_name(name, TOOL_CLONE_LOCK) ||
        fstatat(parent->fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0 || status.st_size != 0)
        return true;
    CLEANUP_CLOSE int lock = tool_lock_take(&without_waiting, parent, name, &ignored);
    snprintf(partial, sizeof(partial), "%.*s" TOOL_CLONE_PARTIAL,
             (int)(strlen(name) - strlen(TOOL_CLONE_LOCK)), name);
    if (lock >= 0 && tool_tree_remove(parent, partial, false, &ignored))
        unlinkat(parent->fd, name, 0);
    return true;
}

static bool lock_source(struct request *request, struct tool_clone *clone)
{
    return tool_locks_share_ancestors(&request->locks, clone->source, request->why) &&
           tool_locks_share(&request->locks, clone->source, request->why) &&
           tool_clone_survey(clone, &request->locks);
}

static bool clone_locked(struct request *request, const char *partial, int lock,
                         const char *lock_name)
{
    const struct tool_directory *parent = &request->parent;
    struct text *why = request->why;
    TOOL_DIRECTORY(source);
    TOOL_DIRECTORY(staged);
    struct tool_clone clone = {.source = &source, .why = why};
    return tool_clone_check_free(parent, request->name, why) &&
           tool_tree_remove(parent, partial, false, why) &&
           tool_tree_open(request->source, true, &source, why) && lock_source(request, &clone) &&
           tool_tree_refresh(&source, why) && tool_clone_stage(parent, partial, &staged, why) &&
           tool_clone_fill(&clone, &staged) && tool_lock_check(lock, parent, lock_name, why) &&
           tool_clone_publish(&clone, &staged, request->name);
}

static bool warn_of_vms(void *context, const struct tool_directory *parent, const char *name,
                        unsigned char type)
{
    TOOL_DIRECTORY(directory);
    TEXT(ignored, 1);
    if (type != DT_DIR || !tool_tree_enter(parent, name, &directory, &ignored))
        return true;
    if (tool_snapshot_vm_has_nic(&directory))
        tool_tree_warn(&directory, NULL,
                       "this VM has the same MAC addresses as the original; to get a copy with "
                       "new ones, remove it and use `lunvm clone NAME NEW`");
    tool_tree_visit(&directory, warn_of_vms, context, &ignored);
    return true;
}

static bool clone_directory(struct request *request)
{
    const struct tool_directory *parent = &request->parent;
    struct tool_clone_name partial = tool_clone_hidden_name(request->name, TOOL_CLONE_PARTIAL);
    struct tool_clone_name lock_name = tool_clone_hidden_name(request->name, TOOL_CLONE_LOCK);
    TEXT(ignored, 1);
    descriptors_reserve(1); // raises the limit: each level of the tree takes descriptors
    tool_tree_visit(parent, clean_up_entry, NULL, &ignored);
    CLEANUP_CLOSE int lock = tool_lock_take(&request->locks, parent, lock_name.bytes, request->why);
    if (lock < 0)
        return false;
    bool is_made = clone_locked(request, partial.bytes, lock, lock_name.bytes);
    if (tool_lock_check(lock, parent, lock_name.bytes, &ignored) &&
        tool_tree_remove(parent, partial.bytes, false, &ignored))
        unlinkat(parent->fd, lock_name.bytes, 0);
    if (is_made)
        warn_of_vms(NULL, parent, request->name, DT_DIR);
    return is_made;
}

// --- the verb ------------------------------------------------------------------------------------

static bool clone_any(struct request *request)
{
    struct stat status;
    CLEANUP_CLOSE int found = tool_path_open(request->source, request->why);
    if (found < 0)
        return false;
    if (fstat(found, &status) != 0)
        return fail(request, "cannot open it", strerror(errno));
    if (!S_ISDIR(status.st_mode) && !S_ISREG(status.st_mode))
        return fail(request, "cannot clone it", "not a regular file or a directory");
    errno = EXDEV;
    if (status.st_dev != request->parent.status.st_dev)
        return fail(request, "cannot clone it", tool_clone_error_text());
    if (!tool_clone_check_mount(&request->parent, request->why) ||
        !tool_clone_check_free(&request->parent, request->name, request->why))
        return false;
    if (S_ISDIR(status.st_mode))
        return clone_directory(request);
    bool is_made = clone_file(request, found);
    request->lacks_space = !is_made && full_volume_is_cause(errno);
    return is_made;
}

static int run_clone(const struct cli_call *call)
{
    struct tool_path_parts target;
    TEXT(why, TOOL_TREE_WHY_BYTES);
    struct request request = {call->operands[0], {.fd = -1}, target.name, .why = &why};
    if (!tool_locks_init(&request.locks, call))
        return TOOL_EXIT_USAGE;
    if (tool_path_split(call->operands[1], &target) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", call->operands[1], strerror(errno));
    bool is_made =
        tool_tree_open(target.parent, false, &request.parent, &why) && clone_any(&request);
    tool_tree_close(&request.parent);
    tool_locks_deinit(&request.locks);
    bool is_detailed = request.lacks_space && getenv(DETAILED_STATUS_VARIABLE) != NULL;
    return is_made ? TOOL_EXIT_OK
                   : tool_fail(is_detailed ? DETAILED_STATUS_NO_SPACE : TOOL_EXIT_FAILURE, "%s",
                               why.bytes);
}

const struct cli_command tool_clone_command = {
    .name = "clone",
    .operands = "FILE|DIRECTORY NEW",
    .summary = "Clone a file or a directory tree (reflink)",
    .notes = "The clone shares its blocks with the original until either is written. All files of "
             "a directory are cloned at one point in time.",
    .examples = "lunfs clone /vm/template.img /vm/guest1.img\n"
                "lunfs clone /vm/templates /vm/guests\n",
    .options = {tool_locks_options, tool_no_result_options},
    .run = run_clone,
};
