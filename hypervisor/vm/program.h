// SPDX-License-Identifier: Apache-2.0
// Other programs that do a part of our work: lunfs, which asks the file system's daemon, and
// qemu-img.
#pragma once

#include <stdbool.h>

#include "base/host/child.h"
#include "base/host/program_answer.h"

struct text;

// Runs the program that is named first, with these arguments, the last of which is NULL, and waits
// for it. False: it has said on standard error what is wrong.
bool program_run(const char *const *arguments);
// The same, but it prints nothing, and what is wrong stands in `why`, of which there is room for
// the beginning.
bool program_run_quietly(const char *const *arguments, struct text *why);
// The same, but returns its exit status or -1. That of lunfs is detailed
// (fs/protocol/detailed_status.h).
int program_run_for_status(const char *const *arguments, struct text *why);
// child_start, which says on standard error why it has failed.
bool program_start(struct child *child, const char *const *arguments,
                   const struct child_options *options);
