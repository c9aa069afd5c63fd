// SPDX-License-Identifier: Apache-2.0
// Where the words of struct cpu_features come from, and what their bits are called.
// Sources: Intel SDM volumes 2 and 4, AMD APM volume 3, Linux's
// Documentation/virt/kvm/x86/cpuid.rst and the Hyper-V Top Level Functional Specification.
#pragma once

#include "hypervisor/engine/native/devices/hardware.h"

// In place of a leaf: IA32_ARCH_CAPABILITIES, with 'a' as its low half and 'd' as its high half.
enum { CPU_WORD_CAPABILITIES = 0x10a };

struct cpu_word {
    uint32_t function, index;
    char letter;       // of the register, e?x
    const char *names; // from bit 0, separated by spaces; "-" has none
};

extern const struct cpu_word cpu_words[CPU_FEATURE_WORDS];
