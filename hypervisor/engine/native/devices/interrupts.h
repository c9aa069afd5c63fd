// SPDX-License-Identifier: Apache-2.0
// Where KVM sends what arrives at a number: 0 to 23 are the pins of the IOAPIC, the rest are
// messages of devices. A machine with firmware has the first 16 on a PC's old controllers, too. A
// device's eventfd connected to a number interrupts the guest without us.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct kvm_irq_routing;

struct interrupts {
    int machine; // what KVM_CREATE_VM gave
    struct kvm_irq_routing *routing;
    uint32_t *spare; // numbers that were given back
    unsigned spare_count;
    // An epoll descriptor for the events of virtio devices that use their INTx pin
    // (hypervisor/engine/native/devices/virtio/virtio_intx.h); -1: they have no pin.
    int pin_events;
};

// After KVM_CREATE_IRQCHIP. 0 or a negative errno, as all that follow.
int interrupts_init(struct interrupts *interrupts, int machine, bool has_pics);
void interrupts_deinit(struct interrupts *interrupts);
// Before the first device is added.
int interrupts_add_pins(struct interrupts *interrupts);
// A number for one more message, which goes nowhere yet.
uint32_t interrupts_add_message(struct interrupts *interrupts);
// Nothing is connected to it any more.
void interrupts_drop_message(struct interrupts *interrupts, uint32_t number);
// What a message of that number writes, and where.
int interrupts_route(struct interrupts *interrupts, uint32_t number, uint64_t address,
                     uint32_t data);
// What the eventfd was told while it was not connected arrives as soon as it is.
int interrupts_connect(const struct interrupts *interrupts, uint32_t number, int event,
                       bool is_connected);
