// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/nvram/nvram_state.h"

#include "hypervisor/engine/native/devices/device_state.h"

bool nvram_state(struct nvram *nvram, struct device_state *state)
{
    bool is_saved = nvram_is_saved(nvram);
    device_state_flag(state, &is_saved);
    if (is_saved || !state->loads)
        return false;
    nvram_begin_change(nvram);
    return nvram_end_change(nvram);
}
