// SPDX-License-Identifier: Apache-2.0
// How far a move has come, for the machine's log.
#pragma once

enum move_step {
#define STEP(side, name) MOVE_##name,
#include "hypervisor/link/moving/steps.def"
#undef STEP
};

const char *move_step_name(enum move_step step);
// A line on standard error, with the time.
void move_step_reach(enum move_step step);
