// SPDX-License-Identifier: Apache-2.0
// What KVM makes: a machine with the guest's memory, and the interrupt controllers of a PC.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct guest_ram;
struct text;

struct kvm_machine_options {
    const struct guest_ram *ram;
    const uint8_t *rom; // stands at the end of the first 4 GiB; NULL: there is none
    uint64_t rom_bytes;
    bool has_timer; // of a PC, which firmware waits with
};

// /dev/kvm. -1 with one sentence in `why`.
int kvm_machine_open(struct text *why);
// The machine's descriptor; -1 and errno. `system` is /dev/kvm.
int kvm_machine_make(int system, const struct kvm_machine_options *options);
// A slot a region. Once more when the log of `ram` has begun or ended: KVM keeps its own so long.
// 0, or -1 and errno.
int kvm_machine_set_memory(int machine, const struct guest_ram *ram);
// The line of the interrupt controllers rises, or falls.
void kvm_machine_interrupt(int machine, uint32_t line, bool is_high);
// The same for lines whose rising edge counts.
void kvm_machine_pulse(int machine, uint32_t line);
