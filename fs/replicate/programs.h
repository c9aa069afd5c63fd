// SPDX-License-Identifier: Apache-2.0
// The programs that replication runs. They are killed if the caller dies, so
// that none acts after its lock has passed to another process.
#pragma once

#include "base/host/child.h"

// Waits. If it has failed, adds what it printed to `why`; else passes that on as warnings.
bool replicate_program_finish(struct child *child, struct text *why);
// Starts one without input and output, and finishes it.
bool replicate_program_run(const char *const *arguments, struct text *why);
