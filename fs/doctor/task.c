// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/task.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"

enum { CHUNK_BYTES = 65536 };

void task_start(struct task *task, int (*function)(const void *context), const void *context)
{
    int ends[2];
    *task = (struct task){.pipe = -1, .end = TASK_FAILED, .output = memory_new(1)};
    if (pipe(ends) != 0)
        return;
    const struct child_options options = {
        .input = CHILD_NOTHING,
        .output = ends[1],
        .errors = CHILD_AS_OUTPUT,
        .death_signal = SIGKILL,
        .closes_files = true,
    };
    int result = child_fork(&task->child, &options);
    if (result == 0 && task->child.pid == 0) {
        int exit_code = function(context);
        fflush(stdout);
        _exit(exit_code);
    }
    close(ends[1]);
    if (result != 0) {
        close(ends[0]);
        return;
    }
    task->pipe = ends[0];
    task->end = TASK_RUNNING;
}

int task_execute(const void *argv)
{
    static const char *const directories[] = {"/usr/sbin", "/sbin"};
    char *const *words = argv;
    char path[PATH_MAX];
    setenv("LC_ALL", "C", 1);
    execvp(words[0], words);
    for (size_t i = 0; i < sizeof(directories) / sizeof(directories[0]); i++) {
        snprintf(path, sizeof(path), "%s/%s", directories[i], words[0]);
        execv(path, words);
    }
    return TASK_NOT_INSTALLED;
}

static void close_pipe(struct task *task)
{
    if (task->pipe >= 0)
        close(task->pipe);
    task->pipe = -1;
}

static void abandon(struct task *task, enum task_end end)
{
    child_abandon(&task->child);
    close_pipe(task);
    task->end = end;
}

static void read_output(struct task *task)
{
    task->output = memory_resize(task->output, task->length + CHUNK_BYTES + 1, 1);
    ssize_t got = read(task->pipe, task->output + task->length, CHUNK_BYTES);
    if (got > 0)
        task->length += (size_t)got;
    else if (got == 0 || errno != EINTR)
        close_pipe(task);
    if (task->length > TASK_OUTPUT_BYTES_MAX) {
        task->length = TASK_OUTPUT_BYTES_MAX;
        abandon(task, TASK_TRUNCATED);
    }
    task->output[task->length] = '\0';
}

static void reap(struct task *task)
{
    if (task->end != TASK_RUNNING || task->pipe >= 0 || !child_wait(&task->child, 0))
        return;
    task->end = task->child.signal == 0 ? TASK_EXITED : TASK_FAILED;
    task->exit_code = task->child.status > 0 ? task->child.status : 0;
    child_release(&task->child);
}

// False when no task is running any more.
static bool wait_once(struct task *tasks, struct pollfd *pipes, size_t count, int timeout_ms)
{
    bool is_any_running = false;
    for (size_t i = 0; i < count; i++) {
        reap(&tasks[i]);
        pipes[i] = (struct pollfd){.fd = tasks[i].pipe, .events = POLLIN};
        is_any_running |= tasks[i].end == TASK_RUNNING;
        if (tasks[i].end == TASK_RUNNING && tasks[i].pipe < 0)
            pipes[i].fd = tasks[i].child.ended;
    }
    if (!is_any_running)
        return false;
    poll(pipes, count, timeout_ms);
    for (size_t i = 0; i < count; i++) {
        if (pipes[i].revents != 0 && tasks[i].pipe >= 0)
            read_output(&tasks[i]);
    }
    return true;
}

void task_wait_all(struct task *tasks, size_t count, unsigned timeout_ms)
{
    CLEANUP_FREE struct pollfd *pipes = memory_new((count + 1) * sizeof(*pipes));
    int64_t deadline_ms = (int64_t)clock_now_ms(CLOCK_MONOTONIC) + timeout_ms, left_ms = timeout_ms;
    while (left_ms > 0 && wait_once(tasks, pipes, count, (int)left_ms))
        left_ms = deadline_ms - (int64_t)clock_now_ms(CLOCK_MONOTONIC);
    for (size_t i = 0; i < count; i++) {
        if (tasks[i].end == TASK_RUNNING)
            abandon(&tasks[i], TASK_TIMED_OUT);
    }
}

void task_deinit(struct task *task)
{
    free(task->output);
    task->output = NULL;
}
