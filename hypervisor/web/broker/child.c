// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/wait.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/state.h"

enum { PROGRESS_FILE = 3, ERRORS_BYTES = 2000, TERMINATE_MS = 2000 };

static void add_variable(struct paths *environment, const char *name, const char *value)
{
    TEXT(entry, 2 * PATH_MAX);
    text_add(&entry, "%s=%s", name, value);
    paths_add(environment, entry.bytes);
}

static void make_environment(struct paths *environment, const struct request *request,
                             bool has_progress)
{
    const char *own_path = getenv("PATH");
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s:%s", request->programs,
             own_path != NULL ? own_path : "/usr/sbin:/usr/bin:/sbin:/bin");
    add_variable(environment, "PATH", path.bytes);
    add_variable(environment, "LANG", "C.UTF-8");
    add_variable(environment, EVENT_USER_VARIABLE, request->caller.user);
    add_variable(environment, EVENT_ORIGIN_VARIABLE, request->caller.origin);
    if (has_progress)
        add_variable(environment, "LUNFS_PROGRESS_FD", "3");
}

static char **to_vector(const struct paths *words)
{
    char **vector = memory_new((words->count + 1) * sizeof(*vector));
    memcpy((void *)vector, (const void *)words->each, words->count * sizeof(*vector));
    return vector;
}

static void plan_files(posix_spawn_file_actions_t *files, const struct child *child, int stream,
                       int progress)
{
    CHECK(posix_spawn_file_actions_init(files) == 0);
    posix_spawn_file_actions_addchdir_np(files, STATE_EMPTY);
    if (stream >= 0)
        posix_spawn_file_actions_adddup2(files, stream, STDIN_FILENO);
    else
        posix_spawn_file_actions_addopen(files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(files, stream >= 0 ? stream : child->output, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(files, child->errors, STDERR_FILENO);
    if (progress >= 0)
        posix_spawn_file_actions_adddup2(files, progress, PROGRESS_FILE);
    posix_spawn_file_actions_addclosefrom_np(files, PROGRESS_FILE + (progress >= 0));
}

static void plan_signals(posix_spawnattr_t *attributes)
{
    sigset_t all, none;
    sigfillset(&all);
    sigemptyset(&none);
    CHECK(posix_spawnattr_init(attributes) == 0);
    posix_spawnattr_setsigdefault(attributes, &all);
    posix_spawnattr_setsigmask(attributes, &none);
    posix_spawnattr_setflags(attributes,
                             POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
}

bool child_start(struct child *child, const struct request *request, const struct paths *words,
                 int stream, int progress)
{
    CLEANUP_PATHS struct paths environment = {.count = 0};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    TEXT(program, PATH_MAX);
    *child = (struct child){.ended = -1,
                            .output = memfd_create("output", MFD_CLOEXEC),
                            .errors = memfd_create("errors", MFD_CLOEXEC)};
    if (child->output < 0 || child->errors < 0)
        return false;
    text_add(&program, "%s/%s", request->programs, words->each[0]);
    make_environment(&environment, request, progress >= 0);
    CLEANUP_FREE char **argv = to_vector(words);
    CLEANUP_FREE char **envp = to_vector(&environment);
    plan_files(&files, child, stream, progress);
    plan_signals(&attributes);
    int error = posix_spawn(&child->pid, program.bytes, &files, &attributes, argv, envp);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    if (error != 0) {
        child->pid = 0;
        errno = error;
        return false;
    }
    child->ended = pidfd_open(child->pid, 0);
    return child->ended >= 0;
}

bool child_wait(struct child *child, int timeout_ms)
{
    int status;
    if (child->pid == 0)
        return true;
    if (TEMP_FAILURE_RETRY(poll(&(struct pollfd){child->ended, POLLIN, 0}, 1, timeout_ms)) <= 0)
        return false;
    CHECK(TEMP_FAILURE_RETRY(waitpid(child->pid, &status, 0)) == child->pid);
    child->status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    child->pid = 0;
    return true;
}

bool child_run(struct child *child, const struct request *request, const struct paths *words,
               int timeout_ms, struct text *why)
{
    if (!child_start(child, request, words, -1, -1)) {
        text_add(why, "cannot run %s/%s: %s", request->programs, words->each[0], strerror(errno));
        return false;
    }
    if (child_wait(child, timeout_ms))
        return true;
    kill(-child->pid, SIGKILL);
    text_add(why, "`%s %s` did not finish in %d s; the volume may be waiting for a LUN or a node",
             words->each[0], words->each[1], timeout_ms / 1000);
    return false;
}

char *child_output(const struct child *child, size_t *length)
{
    return lseek(child->output, 0, SEEK_SET) == 0
               ? state_read(child->output, WEB_OUTPUT_BYTES, length)
               : NULL;
}

void child_add_failure(const struct child *child, struct text *why)
{
    char errors[ERRORS_BYTES + 1], *rest;
    off_t end = lseek(child->errors, 0, SEEK_END);
    ssize_t count =
        pread(child->errors, errors, ERRORS_BYTES, end > ERRORS_BYTES ? end - ERRORS_BYTES : 0);
    size_t before = why->length;
    errors[count > 0 ? count : 0] = '\0';
    for (char *line = strtok_r(errors, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        char *hint = strstr(line, " (see 'lun"); // to --help
        if (hint != NULL)
            *hint = '\0';
        if (strncmp(line, "lunvm: ", 7) == 0 || strncmp(line, "lunfs: ", 7) == 0)
            line += 7;
        text_add(why, "%s%s", why->length > before ? "; " : "", line);
    }
    if (why->length > before)
        return;
    if (child->status > 128)
        text_add(why, "the command was ended by signal %d", child->status - 128);
    else
        text_add(why, "the command exited with status %d", child->status);
}

void child_release(struct child *child)
{
    if (child->pid != 0 && kill(-child->pid, SIGTERM) == 0 && !child_wait(child, TERMINATE_MS))
        kill(-child->pid, SIGKILL);
    cleanup_close_descriptor(&child->ended);
    cleanup_close_descriptor(&child->output);
    cleanup_close_descriptor(&child->errors);
    *child = (struct child)CHILD_NONE;
}
