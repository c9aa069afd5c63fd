// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/abilities.h"

#include <stddef.h>
#include <string.h>

#include "hypervisor/vm/hardware/machine_options.h"

static bool has_passed_device(const struct machine_options *machine)
{
    return machine->hardware.passed_count > 0;
}

static bool has_disk_on(const struct machine_options *machine, enum hardware_bus bus)
{
    return memchr(machine->hardware.disk_buses, (int)bus, MACHINE_DISKS_MAX) != NULL;
}

static bool has_nvme_disk(const struct machine_options *machine)
{
    return has_disk_on(machine, HARDWARE_BUS_NVME);
}

// QEMU aborts if it saves this controller while a request is queued, and that is up to the guest.
static bool has_lsi_disk(const struct machine_options *machine)
{
    return has_disk_on(machine, HARDWARE_BUS_LSI);
}

const struct engine_hindrance qemu_hindrances[] = {
    {"an NVMe disk", 1u << ENGINE_MOVES, has_nvme_disk},
    {"a disk on the bus lsi", 1u << ENGINE_MOVES, has_lsi_disk},
    {"a pass-through device", 1u << ENGINE_MOVES, has_passed_device},
    {NULL, 0, NULL},
};
