// SPDX-License-Identifier: Apache-2.0
// The loop of `lunvm view`. It gives each viewer a process lunvm-vnc on this node, and stands in
// for the VM process behind them: it passes their inputs on, and fills their frame through a screen
// link, which it opens again wherever the VM runs next.
#pragma once

#include <stdbool.h>

struct text;
struct vm;

struct view_server_config {
    const struct vm *vm;
    int listener;         // does not block
    const char *password; // NULL: none
    int ends[2];          // the server ends when one of these is readable; -1: none
};

// Returns true when it was ended or the VM has stopped, and false with one sentence in `why`.
bool view_server_run(const struct view_server_config *config, struct text *why);
