// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/step.h"

#include "hypervisor/vm/log/vm_log.h"

const char *move_step_name(enum move_step step)
{
    static const char *const names[] = {
#define STEP(side, name) #name,
#include "hypervisor/link/moving/steps.def"
#undef STEP
    };
    return names[step];
}

void move_step_reach(enum move_step step)
{
    vm_log("migration step: %s", move_step_name(step));
}
