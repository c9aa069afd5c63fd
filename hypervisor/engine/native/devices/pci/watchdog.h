// SPDX-License-Identifier: Apache-2.0
// A watchdog: a guest that has started it and then says nothing for a while is reset. Intel's
// 6300ESB (data sheet 300641, chapter 16), which Linux and Windows have drivers for.
//
//   started ─► stage 1 ─ its time is over ─► stage 2 ─ its time is over ─► the guest is reset
//                 ▲                             │
//                 └───────── the guest speaks ──┘
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/pci/pci.h"

struct watchdog_wires {
    // watchdog_expire is wanted so many ns from now, and no earlier wish counts any more; 0: none.
    void (*wait)(void *context, uint64_t ns);
    void (*bite)(void *context);
    void *context;
};

struct watchdog {
    struct pci_device pci;
    struct watchdog_wires wires;
    uint32_t preload[2]; // ticks of each stage
    uint8_t stage;       // 0: it is not running
    uint8_t unlocked;    // how far the guest has come with the two words before each change
};

void watchdog_init(struct watchdog *watchdog, struct pci *pci, const struct watchdog_wires *wires);
void watchdog_expire(struct watchdog *watchdog);
// A loaded one begins its stage again.
void watchdog_state(struct watchdog *watchdog, struct device_state *state);
