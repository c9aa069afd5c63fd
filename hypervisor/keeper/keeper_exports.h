// SPDX-License-Identifier: Apache-2.0
// After a reset. An export serves the next VM process only when the requests of the last one have
// ended, which takes as long as the LUN stalls. An engine cannot build a drive before that.
#pragma once

#include <stdbool.h>

struct keeper;

// Runs the event loop until the exports answer. False: the VM was stopped meanwhile.
bool keeper_exports_await(struct keeper *keeper);
