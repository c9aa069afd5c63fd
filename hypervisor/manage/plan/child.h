// SPDX-License-Identifier: Apache-2.0
// The programs that do a plan's steps, such as lunfs. Unlike those of
// hypervisor/vm/program.h, they are terminated when this process dies, so that a killed step does
// not go on behind the command that repeats it.
#pragma once

#include "base/host/child.h"

struct plan_child {
    const char *name;
    int result; // of its start
    struct child process;
};

// `output` is as in struct child_options.
void plan_child_begin(struct plan_child *child, const char *const *arguments, int output);
// The exit status, or -1 without one. Unless it is 0, the child's messages are added to `why`.
int plan_child_end(struct plan_child *child, struct text *why);

bool plan_child_run(const char *const *arguments, struct text *why);
// The JSON that it prints, which the caller releases, or NULL.
struct json_object *plan_child_ask(const char *const *arguments, struct text *why);
