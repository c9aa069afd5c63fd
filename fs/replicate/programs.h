// SPDX-License-Identifier: Apache-2.0
// The programs that replication runs: ssh, and lunfs itself. They are killed if the caller dies, so
// that none acts after its lock has passed to another process.
#pragma once

#include "base/host/child.h"

// `in` and `out` become its standard input and output. After false there is nothing to finish.
bool replicate_program_start(struct child *child, const char *const *arguments, int in, int out,
                             struct text *why);
// Waits. If it has failed, adds what it printed to `why`; else passes that on as warnings.
bool replicate_program_finish(struct child *child, struct text *why);
