// SPDX-License-Identifier: Apache-2.0
// Work that may hang, done in a child process with a deadline. A request to a stalled mount or LUN
// cannot always be interrupted, so a late child is killed but not waited for. It has none of the
// caller's descriptors, and so keeps no pipe of the caller open.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/host/child.h"

enum { TASK_OUTPUT_BYTES_MAX = 2 << 20, TASK_NOT_INSTALLED = 127 };

enum task_end { TASK_RUNNING, TASK_EXITED, TASK_FAILED, TASK_TIMED_OUT, TASK_TRUNCATED };

struct task {
    struct child child;
    int pipe;
    enum task_end end; // TASK_FAILED: it could not be started, or a signal ended it
    int exit_code;     // if TASK_EXITED
    char *output;      // standard output and error so far; terminated, never NULL
    size_t length;
};

// Calls `function` in a child, whose exit code it returns.
void task_start(struct task *task, int (*function)(const void *context), const void *context);
// Replaces the process with a program from PATH or the sbin directories; `argv` is a
// NULL-terminated array of strings. For use as the function of a task, or at the end of one.
int task_execute(const void *argv);
// Collects output until all tasks have ended, for at most `timeout_ms`.
void task_wait_all(struct task *tasks, size_t count, unsigned timeout_ms);
void task_deinit(struct task *task);
