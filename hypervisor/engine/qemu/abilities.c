// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/abilities.h"

#include <stddef.h>

#include "hypervisor/vm/hardware/machine_options.h"

static bool has_passed_device(const struct machine_options *machine)
{
    return machine->hardware.passed_count > 0;
}

// A row reads {"an NVMe disk", 1u << ENGINE_MOVES, has_nvme_disk}.
const struct engine_hindrance qemu_hindrances[] = {
    {"a pass-through device", 1u << ENGINE_MOVES, has_passed_device},
    {NULL, 0, NULL},
};
