// SPDX-License-Identifier: Apache-2.0
// What a machine is made of: for machine.c, which builds and runs it, and for the other
// files machine_*.c, which do what its keeper and its mover ask for.
#pragma once

#include <stdatomic.h>

#include "hypervisor/engine/channel/nic_orders.h"
#include "hypervisor/engine/channel/orders.h"
#include "hypervisor/engine/native/boot/firmware.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/interrupts.h"
#include "hypervisor/engine/native/devices/legacy/pvpanic.h"
#include "hypervisor/engine/native/devices/legacy/rtc.h"
#include "hypervisor/engine/native/devices/legacy/serial.h"
#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/engine/native/devices/pci/pci_slots.h"
#include "hypervisor/engine/native/devices/pci/watchdog.h"
#include "hypervisor/engine/native/devices/port_bus.h"
#include "hypervisor/engine/native/devices/power.h"
#include "hypervisor/engine/native/machine/harvest.h"
#include "hypervisor/engine/native/machine/machine.h"
#include "hypervisor/engine/native/machine/machine_caches.h"
#include "hypervisor/engine/native/machine/machine_epochs.h"
#include "hypervisor/engine/native/machine/machine_move.h"
#include "hypervisor/engine/native/machine/machine_part.h"
#include "hypervisor/engine/native/machine/vcpus.h"
#include "hypervisor/engine/native/machine/virtio_devices.h"

enum { MACHINE_FIRMWARE_RAM_BYTES = 1 << 20 }; // that loading the firmware writes to

struct machine {
    const struct machine_options *options;
    struct text *why;
    int channel;      // to its keeper; -1: none
    int system, file; // /dev/kvm, and what it made
    struct guest_ram ram;
    struct port_bus ports;
    struct serial serial;
    struct serial_wires serial_wires;
    bool serial_interrupts;
    struct rtc rtc;
    struct power power;
    struct pvpanic pvpanic;
    uint8_t generation[HARDWARE_GENERATION_BYTES];
    struct firmware firmware;
    struct watchdog watchdog;
    int watchdog_timer; // a timerfd
    struct interrupts interrupts;
    struct pci pci;
    bool is_sci_high;
    unsigned shared_irqs; // that the SCI and the INTx lines hold high, a bit each
    struct pci_slots slots;
    uint32_t pulled_slots; // whose devices are yet to be taken away, a bit each
    struct virtio_devices devices;
    struct machine_parts parts;
    struct nic_order next_nic;
    bool is_disk_gone; // as the keeper knows it
    bool expects_loss;
    uint8_t told_ports[VIRTIO_CONSOLE_PORTS_MAX]; // 1 + the last REPORT_PORT of each, or 0
    struct vcpus vcpus;
    bool is_paused;        // by its keeper
    uint64_t order_number; // of the latest pause or resume
    struct machine_move move;
    struct harvest harvest;
    struct machine_epochs epochs;
    struct machine_caches caches;
    atomic_int end;                           // enum machine_end, or less: it runs
    _Atomic(const struct vcpu *) failed_vcpu; // the first one; NULL: none
    int wake; // an eventfd: there is something to do for the caller's thread
};

static inline bool machine_has_firmware(const struct machine *machine)
{
    return machine->options->boot.kernel == NULL;
}

// Paused or not: nothing has ended it.
static inline bool machine_runs(const struct machine *machine)
{
    return atomic_load(&machine->end) < 0;
}

// To its keeper, if there is one. Any thread.
void machine_report(const struct machine *machine, enum report what, unsigned index,
                    uint64_t number);

static inline bool machine_wants_sci(const struct machine_options *options)
{
    return options->boot.kernel == NULL && hardware_has_level(&options->hardware, 2);
}

enum machine_event { MACHINE_EVENT_BUTTON, MACHINE_EVENT_SLOTS, MACHINE_EVENT_GENERATION };

// These three run on any thread, under the lock of the devices.
void machine_signal(struct machine *machine, enum machine_event event);
void machine_set_pci_line(void *machine, unsigned line, bool is_high);
// The SCI or the route of an INTx line has changed.
void machine_update_shared_irqs(struct machine *machine);

// The rest is for the caller's thread, without the lock of the devices.
void machine_follow_order(struct machine *machine); // one is there
void machine_report_disks(struct machine *machine);
void machine_report_ports(struct machine *machine);
void machine_empty_slots(struct machine *machine);                // of which the guest has let go
void machine_set_paused(struct machine *machine, bool is_paused); // and tells the keeper
// To a stream, or from it: what its processors are; and all else of a frozen one but its memory.
bool machine_pass_model(struct processor_model *model, struct section_stream *stream, bool loads);
bool machine_pass_state(struct machine *machine, struct section_stream *stream, bool loads);
