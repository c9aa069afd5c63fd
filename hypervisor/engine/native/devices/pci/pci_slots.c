// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/pci/pci_slots.h"

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/pci/pci.h"

_Static_assert(PCI_DEVICES_MAX == 8 * PCI_SLOTS_PORTS, "a bit for each slot");

void pci_slots_init(struct pci_slots *slots, struct pci *pci, const struct pci_slots_wires *wires)
{
    *slots = (struct pci_slots){.pci = pci, .wires = *wires};
}

uint8_t pci_slots_read(void *context, uint16_t port)
{
    struct pci_slots *slots = context;
    uint8_t news = (uint8_t)(slots->news >> (8 * port));
    slots->news &= ~((uint32_t)news << (8 * port));
    return news;
}

// The device's own affairs are ended later: a processor of the guest waits here.
void pci_slots_write(void *context, uint16_t port, uint8_t value)
{
    struct pci_slots *slots = context;
    uint32_t left = (uint32_t)value << (8 * port) & slots->asked;
    if (left == 0)
        return;
    for (unsigned i = 0; i < PCI_DEVICES_MAX; i++) {
        if ((left >> i & 1) != 0)
            pci_remove(slots->pci, pci_in_slot(slots->pci, i));
    }
    slots->asked &= ~left;
    slots->news &= ~left;
    slots->left |= left;
    slots->wires.left(slots->wires.context);
}

void pci_slots_tell(const struct pci_slots *slots)
{
    slots->wires.interrupt(slots->wires.context);
}

void pci_slots_ask(struct pci_slots *slots, unsigned slot)
{
    slots->news |= 1u << slot;
    slots->asked |= 1u << slot;
    pci_slots_tell(slots);
}

void pci_slots_keep(struct pci_slots *slots, unsigned slot)
{
    slots->news &= ~(1u << slot);
    slots->asked &= ~(1u << slot);
}

uint32_t pci_slots_take_left(struct pci_slots *slots)
{
    uint32_t left = slots->left;
    slots->left = 0;
    return left;
}

void pci_slots_state(struct pci_slots *slots, struct device_state *state)
{
    device_state_u32(state, &slots->news);
    device_state_u32(state, &slots->asked);
    device_state_u32(state, &slots->left);
}
