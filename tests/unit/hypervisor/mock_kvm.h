// SPDX-License-Identifier: Apache-2.0
// A KVM that answers ioctl(2) for a described host and records what its vCPUs are given. Link with
// -Wl,--wrap=ioctl.
#pragma once

#include "hypervisor/engine/native/machine/vcpus.h"

enum { MOCK_MSRS_MAX = 16 };

struct mock_msr {
    uint32_t index; // 0 ends a list
    uint64_t value;
};

struct mock_host {
    const char *vendor;
    const char *features; // names, with those of IA32_ARCH_CAPABILITIES
    unsigned address_bits;
    unsigned pmu_version;
    bool has_hyperv;
    struct mock_msr msrs[MOCK_MSRS_MAX]; // that it lists, with their reset values
};

struct mock_vcpu {
    int file;
    unsigned apic_id;
    struct processor_model cpuid;
    struct mock_msr msrs[MOCK_MSRS_MAX];
    bool has_synic;
};

struct mock_kvm {
    struct mock_host host;
    struct mock_vcpu vcpus[MACHINE_VCPUS_MAX];
    unsigned vcpu_count;
    bool is_pmu_disabled, has_exception_payload;
};

extern struct mock_kvm mock_kvm;

// Starts again on `host`, without vCPUs.
void mock_kvm_reset(const struct mock_host *host);
// NULL if the list lacks it.
struct mock_msr *mock_msr_find(struct mock_msr *msrs, uint32_t index);
