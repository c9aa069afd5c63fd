// SPDX-License-Identifier: Apache-2.0
// Which engine runs a VM. This is the only place that names one.
#include "hypervisor/engine/engine.h"
#include "hypervisor/engine/native/native_engine.h"

const struct engine *engine_default(void)
{
    return &native_engine;
}

const struct engine *engine_of(const struct machine_options *machine)
{
    (void)machine; // no description names an engine
    return engine_default();
}
