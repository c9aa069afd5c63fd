// SPDX-License-Identifier: Apache-2.0
// The programs that do a plan's steps: lunfs, lunvm and ssh. Unlike those of
// hypervisor/vm/program.h, they are terminated when this process dies, so that a killed step does
// not go on behind the command that repeats it.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct json_object;
struct text;

#define CHILD_ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct child {
    const char *name;
    pid_t pid;  // -1: it could not be started
    int errors; // collects its standard error
};

// `input` and `output` stay the caller's; -1 is /dev/null.
void child_begin(struct child *child, const char *const *arguments, int input, int output);
// The exit status, or -1 without one. Unless it is 0, the child's messages are added to `why`.
int child_end(struct child *child, struct text *why);

bool child_run(const char *const *arguments, struct text *why);
// The JSON that it prints, which the caller releases, or NULL.
struct json_object *child_ask(const char *const *arguments, struct text *why);
