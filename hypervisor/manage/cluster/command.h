// SPDX-License-Identifier: Apache-2.0
// Runs another program, without a shell, and captures what it prints.
#pragma once

#include "base/host/child.h"
#include "hypervisor/errors/relay.h"

// `input` and `output` may be NULL; the caller frees `*output`. True if it exits with status 0.
// Otherwise `why` gets its standard error as one line, without lunvm's own prefix, and the first
// code.
bool command_run(const char *const *arguments, const char *input, char **output, struct text *why);

struct command_end {
    bool has_run; // false: the program could not be started
    int status;
    struct code_set codes; // of a failure of lunvm
};

// The same, for a caller that acts on the kind of failure. The streams of `options` do not count.
bool command_run_with(const char *const *arguments, struct child_options options, char **output,
                      struct command_end *end, struct text *why);
