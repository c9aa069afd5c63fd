// SPDX-License-Identifier: Apache-2.0
// The programs that replication runs: ssh, and lunfs itself. They are killed if the caller dies, so
// that none acts after its lock has passed to another process.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct text;

#define CHILD_SELF "/proc/self/exe"

struct child {
    pid_t pid;
    int errors; // holds its standard error
};

// `in` and `out` become its standard input and output; -1 is /dev/null.
bool child_start(struct child *child, const char *const *arguments, int in, int out,
                 struct text *why);
// Waits. If it has failed, adds what it printed to `why`; else passes that on as warnings.
bool child_finish(struct child *child, struct text *why);
bool child_run(const char *const *arguments, struct text *why);
