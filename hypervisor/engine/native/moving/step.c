// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/step.h"

#include "hypervisor/engine/native/devices/vm_log.h"

const char *move_step_name(enum move_step step)
{
    static const char *const names[] = {
#define STEP(side, name) #name,
#include "hypervisor/engine/native/moving/steps.def"
#undef STEP
    };
    return names[step];
}

void move_step_reach(enum move_step step)
{
    vm_log("migration step: %s", move_step_name(step));
}
