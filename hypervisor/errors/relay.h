// SPDX-License-Identifier: Apache-2.0
// Takes the codes off the lines that another lunvm has printed, so that a message that is passed on
// has only one.
#pragma once

#include <stdbool.h>

#include "hypervisor/errors/codes.h"

struct child;

enum { CODE_SET_MAX = 16 };

// The distinct codes of a command that has printed several errors.
struct code_set {
    int each[CODE_SET_MAX];
    unsigned count;
};

bool code_set_has(const struct code_set *set, int code);

// Removes the suffix from `line`, and returns its code, or CODE_NONE.
int relay_take_code(char *line);
// Adds the child's captured standard error to `why` as one line, without lunvm's prefix and
// suffixes. `why` gets the first code, and `codes` all. False if the child has printed nothing.
bool relay_child_errors(const struct child *child, struct code_set *codes, struct text *why);
