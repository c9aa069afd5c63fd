// SPDX-License-Identifier: Apache-2.0
// The target's side of one connection. It trusts nothing that it reads.
#pragma once

#include <stdbool.h>

struct text;

// Serves standard input and output. `below` is NULL, or the directory that must contain the target.
// False with the reason in `why`, which the sender has been told if it could be.
bool receiver_serve(const char *below, struct text *why);
