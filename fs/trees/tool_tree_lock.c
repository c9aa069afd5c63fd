// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_tree_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/lock_file.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"

#define SHARED_PATH TOOL_SNAPSHOTS "/" TOOL_SNAPSHOT_LOCK

enum { TIMEOUT_S_DEFAULT = 600, TIMEOUT_S_MAX = 1000000 };

const struct cli_option tool_locks_options[] = {
    {.name = "timeout",
     .value = "DURATION",
     .help =
         "Maximum wait for another clone or snapshot command on the same tree (default: 600 s)"},
    {0},
};

bool tool_locks_init(struct tool_locks *locks, const struct cli_call *call)
{
    const struct value_rule rule = {
        .name = "--timeout", .max = UINT64_C(1000) * TIMEOUT_S_MAX, .step = 1000};
    const char *timeout = cli_value(call, "timeout");
    uint64_t ms = UINT64_C(1000) * TIMEOUT_S_DEFAULT;
    TEXT(why, VALUE_WHY_BYTES);
    bool is_valid = timeout == NULL || value_parse_duration(timeout, &rule, &ms, &why);
    *locks = (struct tool_locks){.timeout_s = (unsigned)(ms / 1000)};
    if (!is_valid)
        cli_refuse(call, "%s", why.bytes);
    return is_valid;
}

void tool_locks_deinit(struct tool_locks *locks)
{
    for (size_t i = 0; i < locks->shared_count; i++)
        close(locks->shared[i]);
    free(locks->shared);
}

// --- one lock ------------------------------------------------------------------------------------

static void interrupt_wait(int signal_number)
{
    (void)signal_number;
}

// 0 or -errno; -ETIMEDOUT if it stays taken.
static int wait_for(int file, short type, unsigned timeout_s)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET};
    struct sigaction action = {.sa_handler = interrupt_wait};
    sigaction(SIGALRM, &action, NULL);
    alarm(timeout_s);
    int error = fcntl(file, timeout_s > 0 ? F_OFD_SETLKW : F_OFD_SETLK, &lock) == 0 ? 0 : errno;
    alarm(0);
    return error == EINTR || error == EAGAIN ? -ETIMEDOUT : -error;
}

static bool has_name(int file, int directory, const char *path)
{
    struct stat held, named;
    return fstat(file, &held) == 0 && fstatat(directory, path, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
           held.st_ino == named.st_ino;
}

// A descriptor, or -errno.
static int lock_named(int directory, const char *path, short type, unsigned timeout_s)
{
    for (;;) {
        int file = path_beneath_open(directory, path, type == F_WRLCK ? O_RDWR : O_RDONLY, 0);
        if (file == -ESTALE) // removed by another node between the lookup and the open
            continue;
        if (file < 0)
            return file;
        int result = wait_for(file, type, timeout_s);
        if (result == 0 && has_name(file, directory, path))
            return file;
        close(file);
        if (result != 0)
            return result;
    }
}

static bool fail(const struct tool_locks *locks, const struct tool_directory *directory,
                 const char *name, int error, struct text *why)
{
    errno = -error;
    if (error != -ETIMEDOUT)
        return tool_tree_fail(why, directory, name, "cannot take the lock");
    return tool_tree_refuse(why, directory, name,
                            "another clone or snapshot command still holds the lock after %u s "
                            "(see `lunfs locks`); try again, or wait longer with --timeout",
                            locks->timeout_s);
}

// --- exclusive -----------------------------------------------------------------------------------

// A descriptor, or -errno.
static int lock_exclusively(const struct tool_directory *directory, const char *name,
                            unsigned timeout_s)
{
    int lock;
    while ((lock = lock_named(directory->fd, name, F_WRLCK, timeout_s)) == -ENOENT) {
        lock = lock_file_create(directory->fd, name);
        if (lock != 0)
            break;
    }
    return lock;
}

int tool_lock_take(const struct tool_locks *locks, const struct tool_directory *directory,
                   const char *name, struct text *why)
{
    int lock = lock_exclusively(directory, name, locks->timeout_s);
    if (lock >= 0)
        return lock;
    fail(locks, directory, name, lock, why);
    return -1;
}

int tool_lock_try(const struct tool_directory *directory, const char *name, struct text *why)
{
    int lock = lock_exclusively(directory, name, 0);
    if (lock == -ETIMEDOUT)
        return -EAGAIN;
    if (lock < 0) {
        errno = -lock;
        tool_tree_fail(why, directory, name, "cannot lock it");
    }
    return lock;
}

bool tool_lock_check(int lock, const struct tool_directory *directory, const char *name,
                     struct text *why)
{
    return (wait_for(lock, F_WRLCK, 0) == 0 && has_name(lock, directory->fd, name)) ||
           tool_tree_refuse(why, directory, name, "the lock was lost; try again");
}

// --- shared --------------------------------------------------------------------------------------

// No revert runs while the lock is shared, so one that is committed was interrupted.
static bool is_half_reverted(int directory)
{
    struct stat status;
    return fstatat(directory, TOOL_SNAPSHOTS "/" TOOL_SNAPSHOT_REVERTING, &status,
                   AT_SYMLINK_NOFOLLOW) == 0;
}

static bool refuse_half_reverted(const struct tool_directory *directory, const char *which,
                                 struct text *why)
{
    return tool_tree_refuse(why, directory, NULL,
                            "a revert of %s was interrupted, so only some files are reverted; "
                            "repeat that `lunfs snapshot revert` first",
                            which);
}

// 0 or -errno; -EINPROGRESS after an interrupted revert.
static int share(struct tool_locks *locks, int directory)
{
    int lock = lock_named(directory, SHARED_PATH, F_RDLCK, locks->timeout_s);
    if (lock == -ENOENT || lock == -ENOTDIR || lock == -EACCES || lock == -ELOOP || lock == -ENXIO)
        return 0;
    if (lock < 0)
        return lock;
    locks->shared = memory_resize(locks->shared, locks->shared_count + 1, sizeof(*locks->shared));
    locks->shared[locks->shared_count++] = lock;
    return is_half_reverted(directory) ? -EINPROGRESS : 0;
}

bool tool_locks_share(struct tool_locks *locks, const struct tool_directory *directory,
                      struct text *why)
{
    int result = share(locks, directory->fd);
    if (result == -EINPROGRESS)
        return refuse_half_reverted(directory, "this directory", why);
    return result == 0 || fail(locks, directory, SHARED_PATH, result, why);
}

static int share_above(struct tool_locks *locks, int directory, const struct stat *status)
{
    struct stat above;
    CLEANUP_CLOSE int parent = tool_tree_peek(directory, "..", &above);
    if (parent < 0)
        return errno == EACCES ? 0 : -errno;
    if (above.st_dev != status->st_dev || above.st_ino == status->st_ino)
        return 0;
    int result = share_above(locks, parent, &above);
    return result != 0 ? result : share(locks, parent);
}

bool tool_locks_share_ancestors(struct tool_locks *locks, const struct tool_directory *directory,
                                struct text *why)
{
    int result = share_above(locks, directory->fd, &directory->status);
    if (result == -EINPROGRESS)
        return refuse_half_reverted(directory, "a directory above this one", why);
    return result == 0 || fail(locks, directory, "..", result, why);
}
