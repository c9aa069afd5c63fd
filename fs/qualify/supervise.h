// SPDX-License-Identifier: Apache-2.0
// The two processes of lunfs qualify. A worker in a session of its own does all I/O, and cleans up
// when the command is interrupted or killed. The command starts another worker to clean up after
// one that was killed, and does not wait for one that hangs on the LUN.
#pragma once

#include "fs/qualify/trial.h"

// Runs this host's part to its end. NULL with errno; any other failure has aborted the result.
struct trial *qualify_run(const struct trial_options *options);
void qualify_release(struct trial *trial);
