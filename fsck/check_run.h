// SPDX-License-Identifier: Apache-2.0
// One run of fsck.lunfs over a volume.
#pragma once

#include "fs/check/check.h"
#include "fsck/options.h"

// All of it: the passes, the repair, the verdict. `check` is zeroed but for options, device,
// environment, log, out, io_max_ns, stop and rescued. An enum fsck_exit.
int check_run(struct check *check);
