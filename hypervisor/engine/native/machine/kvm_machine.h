// SPDX-License-Identifier: Apache-2.0
// What KVM makes: a machine with the guest's memory, and the interrupt controllers of a PC.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/guest_ram.h"

struct text;

struct kvm_machine_options {
    const struct guest_ram *ram;
    const uint8_t *rom; // stands at the end of the first 4 GiB; NULL: there is none
    uint64_t rom_bytes;
    bool has_timer; // of a PC, which firmware waits with
};

// The slots of the guest's memory: one for each region, and two more with a VGA.
enum { KVM_MACHINE_SLOTS_MAX = GUEST_RAM_REGIONS_MAX + 2 };
struct kvm_machine_slot {
    uint32_t number;
    struct guest_ram_region memory; // begins at a multiple of 64 pages
};
// Returns how many there are now.
unsigned kvm_machine_list_slots(const struct guest_ram *ram,
                                struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX]);

// /dev/kvm. -1 with one sentence in `why`.
int kvm_machine_open(struct text *why);
// The machine's descriptor; -1 and errno. `system` is /dev/kvm.
int kvm_machine_make(int system, const struct kvm_machine_options *options);
// A slot a region. Once more when the log of `ram` has begun or ended: KVM keeps its own so long.
// 0, or -1 and errno.
int kvm_machine_set_memory(int machine, const struct guest_ram *ram);
// Moves the video memory to `address`; to nowhere if that is 0 or taken. Returns true if KVM has
// thereby forgotten which of its pages are dirty.
bool kvm_machine_place_video(int machine, struct guest_ram *ram, uint64_t address);
// The line of the interrupt controllers rises, or falls.
void kvm_machine_interrupt(int machine, uint32_t line, bool is_high);
// The same for lines whose rising edge counts.
void kvm_machine_pulse(int machine, uint32_t line);
