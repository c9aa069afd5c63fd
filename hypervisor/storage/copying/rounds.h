// SPDX-License-Identifier: Apache-2.0
// How long a VM's files are copied while its guest writes to them, before it has to wait for the
// last round.
#pragma once

#include "fs/protocol/copying/file_copy.h"

// A guest waits for more than this only with --force.
enum { ROUNDS_BEARABLE_BYTES = 256 << 20 };

// It shows its progress, and the trash of the volume of `folder` yields to it. `folder` is not
// copied.
void rounds_init_copier(struct copier *copier, const char *folder, struct stop_request *stop);

// Copies what has changed since the last call, and after a success tells how much that was.
typedef bool rounds_round(void *context, uint64_t *bytes);

// Repeats `round` while the rounds get shorter. False if one fails, or with a sentence in `why` if
// the last was too long. `*bytes` is of the last whole round, or UINT64_MAX without one.
bool rounds_converge(rounds_round *round, void *context, bool is_forced, uint64_t *bytes,
                     struct text *why);
