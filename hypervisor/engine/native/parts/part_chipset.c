// SPDX-License-Identifier: Apache-2.0
// The SCI, the GPE block and the INTx routes of a PC. Their state is in the sections of the board.
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/part_timer.h"
#include "hypervisor/engine/native/parts/parts.h"

struct chipset {
    struct machine *machine;
    int timer;
};

static void on_sci(void *context, bool is_high)
{
    const struct chipset *chipset = context;
    chipset->machine->is_sci_high = is_high;
    machine_update_shared_irqs(chipset->machine);
}

static void on_wait(void *context, uint64_t ns)
{
    part_timer_set(((const struct chipset *)context)->timer, ns);
}

static void on_routes_changed(void *machine)
{
    machine_update_shared_irqs(machine);
}

static void *create(struct machine *machine)
{
    struct pc_power *power = &machine->firmware.pc_power;
    int timer = part_timer_open(machine->why);
    if (timer < 0)
        return NULL;
    struct chipset *chipset = memory_new(sizeof(*chipset));
    *chipset = (struct chipset){machine, timer};
    pc_power_connect(power, &(struct pc_power_wires){on_sci, on_wait, chipset});
    port_bus_add(&machine->ports,
                 &(struct port_device){ACPI_PORT_PC + PC_POWER_PORTS, PC_POWER_GPE_PORTS, power,
                                       pc_power_gpe_read, pc_power_gpe_write});
    pc_bridges_add_routes(&machine->firmware.bridges, on_routes_changed, machine);
    return chipset;
}

static int news(void *device)
{
    return ((const struct chipset *)device)->timer;
}

static void destroy(void *device)
{
    close(news(device));
    free(device);
}

static void work(void *device)
{
    const struct chipset *chipset = device;
    if (part_timer_take(chipset->timer))
        pc_power_expire(&chipset->machine->firmware.pc_power);
}

const struct machine_part part_chipset = {
    .is_wanted = machine_wants_sci,
    .create = create,
    .destroy = destroy,
    .news = news,
    .work = work,
};
