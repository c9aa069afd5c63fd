// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/abilities.h"

#include <stddef.h>

#include "hypervisor/vm/hardware/machine_options.h"

// A row reads {"an NVMe disk", 1u << ENGINE_MOVES, has_nvme_disk}.
const struct engine_hindrance qemu_hindrances[] = {
    {NULL, 0, NULL},
};
