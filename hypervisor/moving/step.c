// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/moving/step.h"

#include <stdio.h>

#include "hypervisor/machine/host_clock.h"

const char *move_step_name(enum move_step step)
{
    static const char *const names[] = {
#define STEP(side, name) #name,
#include "hypervisor/moving/steps.def"
#undef STEP
    };
    return names[step];
}

void move_step_reach(enum move_step step)
{
    fprintf(stderr, "lunvm: moving, %.4f: %s\n", (double)host_clock_ns(CLOCK_REALTIME) / 1e9,
            move_step_name(step));
}
