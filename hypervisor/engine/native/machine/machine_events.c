// SPDX-License-Identifier: Apache-2.0
// How ACPI events and PCI interrupts reach the guest.
#include "hypervisor/engine/native/machine/kvm_machine.h"
#include "hypervisor/engine/native/machine/machine_state.h"

static bool has_sci(const struct machine *machine)
{
    return machine_wants_sci(machine->options);
}

void machine_signal(struct machine *machine, enum machine_event event)
{
    static const uint32_t interrupts[] = {
        [MACHINE_EVENT_BUTTON] = ACPI_BUTTON_INTERRUPT,
        [MACHINE_EVENT_SLOTS] = ACPI_SLOTS_INTERRUPT,
        [MACHINE_EVENT_GENERATION] = ACPI_GENERATION_INTERRUPT,
    };
    struct pc_power *power = &machine->firmware.pc_power;
    if (!has_sci(machine))
        kvm_machine_pulse(machine->file, interrupts[event]);
    else if (event == MACHINE_EVENT_BUTTON)
        pc_power_press_button(power);
    else
        pc_power_signal(power, event == MACHINE_EVENT_SLOTS ? PC_POWER_GPE_SLOTS
                                                            : PC_POWER_GPE_GENERATION);
}

void machine_update_shared_irqs(struct machine *machine)
{
    unsigned irqs = pc_bridges_route(&machine->firmware.bridges, machine->pci.lines) |
                    (machine->is_sci_high ? 1U << ACPI_SCI : 0);
    for (unsigned changed = irqs ^ machine->shared_irqs; changed != 0; changed &= changed - 1) {
        unsigned irq = (unsigned)__builtin_ctz(changed);
        kvm_machine_interrupt(machine->file, irq, (irqs >> irq & 1) != 0);
    }
    machine->shared_irqs = irqs;
}

// As in Intel's later chipsets, a line drives both its own input and its IRQ. The guest masks the
// one that it does not use.
void machine_set_pci_line(void *context, unsigned line, bool is_high)
{
    struct machine *machine = context;
    kvm_machine_interrupt(machine->file, ACPI_PCI_INTERRUPT + line, is_high);
    if (has_sci(machine))
        machine_update_shared_irqs(machine);
}
