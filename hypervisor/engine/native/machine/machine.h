// SPDX-License-Identifier: Apache-2.0
// A virtual machine, from its parts to its end.
//
//   thread of each processor ─► KVM_RUN ─► a port ─► port_bus ─► serial, rtc, power
//                                     │ memory of a device ─► pci ─► virtio_pci
//   the caller's thread      ─► what is typed ─► serial
//   another process          ─► I/O of the disks, on the guest's memory
//   the host's kernel        ─► packets, the same way
#pragma once

#include "hypervisor/vm/hardware/machine_options.h"

struct text;

enum machine_end {
    MACHINE_OFF,    // the guest has switched it off
    MACHINE_RESET,  // the guest wants it to begin again
    MACHINE_LEFT,   // Ctrl-] was typed
    MACHINE_FAILED, // `why` has one sentence, and then perhaps lines with a vCPU's registers
};

// Makes the machine, runs it with its console on standard input and output, and takes it down. The
// process is confined from then on, and can make no other one. `channel`: its keeper's orders
// (hypervisor/engine/channel/orders.h); -1: it has none.
enum machine_end machine_run(const struct machine_options *options, int channel, struct text *why);
