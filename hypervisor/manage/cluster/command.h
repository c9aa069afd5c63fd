// SPDX-License-Identifier: Apache-2.0
// Runs another program, without a shell, and captures what it prints.
#pragma once

#include "base/host/child.h"

// `input` and `output` may be NULL; the caller frees `*output`. True if it exits with status 0.
// Otherwise `why` gets its standard error as one line, without lunvm's own prefix.
bool command_run(const char *const *arguments, const char *input, char **output, struct text *why);
