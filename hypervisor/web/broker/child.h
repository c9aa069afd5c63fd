// SPDX-License-Identifier: Apache-2.0
// Runs lunvm or lunfs for a caller: without a shell, in an empty directory, in a process group of
// its own, and with an environment that has nothing from the request but the user for events.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/host/paths.h"
#include "hypervisor/web/broker/request.h"

struct text;

// Output goes to files in memory. A pipe would stay open in the supervisor of a started VM.
struct child {
    pid_t pid; // 0: not running
    int ended; // readable once it has ended
    int output, errors;
    int status; // its exit status, or 128 and the signal
};

// `stream` is its standard input and output; -1: none, and the output is kept. `progress` gets its
// progress lines; -1: none. False with errno. Call child_release in either case.
bool child_start(struct child *child, const struct request *request, const struct paths *words,
                 int stream, int progress);
// True once it has ended.
bool child_wait(struct child *child, int timeout_ms);
// The same, after SIGKILL if it does not end in that time. False with a sentence in `why`.
bool child_run(struct child *child, const struct request *request, const struct paths *words,
               int timeout_ms, struct text *why);
// What it has printed, which the caller frees. NULL if that is too much.
char *child_output(const struct child *child, size_t *length);
// Why it has failed: the end of its standard error, or else its status.
void child_add_failure(const struct child *child, struct text *why);
// Ends it if it still runs.
void child_release(struct child *child);

#define CLEANUP_CHILD __attribute__((cleanup(child_release)))
#define CHILD_NONE                                                                                 \
    {                                                                                              \
        .ended = -1, .output = -1, .errors = -1                                                    \
    }
