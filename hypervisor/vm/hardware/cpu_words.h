// SPDX-License-Identifier: Apache-2.0
// Where the words of struct cpu_features come from, and what their bits are called.
// Sources: Intel SDM volumes 2 and 4, AMD APM volume 3, Linux's
// Documentation/virt/kvm/x86/cpuid.rst and the Hyper-V Top Level Functional Specification.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

// Intel SDM volume 2, CPUID; AMD APM volume 3, appendix E.
enum {
    LEAF_VENDOR = 0,
    LEAF_FEATURES = 1,
    LEAF_CACHES = 4,
    LEAF_POWER = 6,
    LEAF_MORE_FEATURES = 7,
    LEAF_PMU = 0xa,
    LEAF_TOPOLOGY = 0xb,
    LEAF_XSAVE = 0xd,
    LEAF_TOPOLOGY_V2 = 0x1f,
    LEAF_HYPERVISOR = 0x40000000,
    LEAF_HYPERV_FEATURES = 0x40000003,
    LEAF_HYPERV_HINTS = 0x40000004,
    LEAF_KVM_BEHIND_HYPERV = 0x40000100,
    LEAF_EXTENDED = 0x80000000,
    LEAF_EXTENDED_FEATURES = 0x80000001,
    LEAF_ADDRESSES = 0x80000008,
    LEAF_SVM = 0x8000000a,
    LEAF_AMD_CACHES = 0x8000001d,
    LEAF_AMD_FEATURES = 0x80000021,
    LEAF_AMD_PMU = 0x80000022,
};

// In place of a leaf: IA32_ARCH_CAPABILITIES, with 'a' as its low half and 'd' as its high half.
enum { CPU_WORD_CAPABILITIES = 0x10a };

struct cpu_word {
    uint32_t function, index;
    char letter;       // of the register, e?x
    const char *names; // from bit 0, separated by spaces; "-" has none
};

extern const struct cpu_word cpu_words[CPU_FEATURE_WORDS];
