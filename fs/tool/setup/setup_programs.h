// SPDX-License-Identifier: Apache-2.0
// Other programs that the setup runs. A name is looked for beside this program, then in PATH, then
// in /usr/sbin. Their output is kept, and shown on standard error only if they fail.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/child.h"

enum setup_outcome { SETUP_DONE, SETUP_FAILED, SETUP_STILL_RUNNING };

// Whether systemd manages this host.
bool setup_has_systemd(void);
bool setup_program_exists(const char *name);
// Runs it to its end; it is killed if this process dies. False, with a message, unless it exits 0.
bool setup_program_run(const char *const *words);
// Runs it without a word. Its exit status, or -1.
int setup_program_status(const char *const *words);
// Starts it in a session of its own and leaves it running if it takes longer than `wait_ms`.
enum setup_outcome setup_program_start(const char *const *words, uint64_t wait_ms);
// Runs it with its output on standard error, whatever its exit status.
void setup_program_show(const char *const *words);
