// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/interrupts.h"

#include <errno.h>
#include <linux/kvm.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"

enum { IOAPIC_PINS = 24, PIC_PINS = 8, PICS = 2, ROUTES_MAX = 4096 };

static int tell(const struct interrupts *interrupts)
{
    return ioctl(interrupts->machine, KVM_SET_GSI_ROUTING, interrupts->routing) == 0 ? 0 : -errno;
}

static void add_pin(struct kvm_irq_routing *routing, uint32_t number, uint32_t chip, uint32_t pin)
{
    struct kvm_irq_routing_entry *entry = &routing->entries[routing->nr++];
    entry->gsi = number;
    entry->type = KVM_IRQ_ROUTING_IRQCHIP;
    entry->u.irqchip.irqchip = chip;
    entry->u.irqchip.pin = pin;
}

// A message's number is that of its entry, so that some numbers have none.
int interrupts_init(struct interrupts *interrupts, int machine, bool has_pics)
{
    struct kvm_irq_routing *routing =
        memory_new(sizeof(*routing) + ROUTES_MAX * sizeof(routing->entries[0]));
    *interrupts =
        (struct interrupts){machine, routing, memory_new(ROUTES_MAX * sizeof(uint32_t)), 0, -1};
    for (uint32_t i = 0; i < IOAPIC_PINS; i++)
        add_pin(routing, i, KVM_IRQCHIP_IOAPIC, i);
    for (uint32_t i = 0; has_pics && i < PICS * PIC_PINS; i++)
        add_pin(routing, i, i < PIC_PINS ? KVM_IRQCHIP_PIC_MASTER : KVM_IRQCHIP_PIC_SLAVE,
                i % PIC_PINS);
    return tell(interrupts);
}

int interrupts_add_pins(struct interrupts *interrupts)
{
    interrupts->pin_events = epoll_create1(EPOLL_CLOEXEC);
    return interrupts->pin_events >= 0 ? 0 : -errno;
}

void interrupts_deinit(struct interrupts *interrupts)
{
    if (interrupts->routing != NULL && interrupts->pin_events >= 0)
        close(interrupts->pin_events);
    free(interrupts->routing);
    free(interrupts->spare);
    interrupts->routing = NULL;
    interrupts->spare = NULL;
}

uint32_t interrupts_add_message(struct interrupts *interrupts)
{
    struct kvm_irq_routing *routing = interrupts->routing;
    if (interrupts->spare_count > 0)
        return interrupts->spare[--interrupts->spare_count];
    CHECK(routing->nr < ROUTES_MAX);
    struct kvm_irq_routing_entry *entry = &routing->entries[routing->nr];
    entry->gsi = routing->nr;
    entry->type = KVM_IRQ_ROUTING_MSI;
    return routing->nr++;
}

void interrupts_drop_message(struct interrupts *interrupts, uint32_t number)
{
    struct kvm_irq_routing_entry *entry = &interrupts->routing->entries[number];
    entry->u.msi = (struct kvm_irq_routing_msi){.address_lo = 0};
    interrupts->spare[interrupts->spare_count++] = number;
}

int interrupts_route(struct interrupts *interrupts, uint32_t number, uint64_t address,
                     uint32_t data)
{
    struct kvm_irq_routing_msi *message = &interrupts->routing->entries[number].u.msi;
    message->address_lo = (uint32_t)address;
    message->address_hi = (uint32_t)(address >> 32);
    message->data = data;
    return tell(interrupts);
}

int interrupts_connect(const struct interrupts *interrupts, uint32_t number, int event,
                       bool is_connected)
{
    struct kvm_irqfd wish = {
        .fd = (uint32_t)event,
        .gsi = number,
        .flags = is_connected ? 0 : KVM_IRQFD_FLAG_DEASSIGN,
    };
    return ioctl(interrupts->machine, KVM_IRQFD, &wish) == 0 ? 0 : -errno;
}
