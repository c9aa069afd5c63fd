// SPDX-License-Identifier: Apache-2.0
// Which engine runs a VM. This is the only place that names one.
#include "hypervisor/engine/engine.h"
#include "hypervisor/engine/native/cpu/cpu_host.h"
#include "hypervisor/engine/native/native_engine.h"
#include "hypervisor/engine/qemu/qemu_engine.h"
#include "hypervisor/vm/hardware/machine_options.h"

bool engine_find_cpu(struct cpu_features *features, struct text *why)
{
    return cpu_host_features(features, why);
}

const struct engine *engine_default(void)
{
    return &native_engine;
}

const struct engine *engine_of(const struct machine_options *machine)
{
    return machine->hardware.engine == HARDWARE_ENGINE_QEMU ? &qemu_engine : engine_default();
}
