// SPDX-License-Identifier: Apache-2.0
// Which MSRs of a guest another host can take over. Kernels differ in the MSRs that they list, so
// the lists are not compared. An MSR that the new host lacks does no harm as long as it has its
// reset value, and one that announces features must announce none that the new host lacks.
//
// Only the new host knows these limits, and only the old one the values. So the limits go back in
// the section "fits", and the values are checked before memory is copied, and again when they are
// loaded.
#pragma once

#include "hypervisor/engine/native/cpu/processor_model.h"

struct cpu_features;

struct cpu_msr_limit {
    uint32_t index;
    bool is_absent;   // the value must be `allowed`
    uint64_t allowed; // otherwise, the bits that it may have
};

struct cpu_msr_limits {
    uint32_t count;
    struct cpu_msr_limit each[PROCESSOR_MSRS_MAX];
};

// Whether the MSR belongs to a feature that the guest does not see. Its value then means nothing.
bool cpu_msr_is_hidden(const struct cpu_features *guest, uint32_t index);
// These take the hidden MSRs, or those that this host lacks, out of the model.
void cpu_msrs_drop_hidden(struct processor_model *model);
void cpu_msrs_drop_absent(struct processor_model *model, const struct cpu_msr_limits *limits);

// `system` is /dev/kvm, and `vcpu` has the guest's CPUID. False with one sentence in `why`: the
// host lacks an MSR that every guest uses.
bool cpu_msrs_find_limits(struct cpu_msr_limits *limits, const struct processor_model *guest,
                          const struct processor_model *host, int system, int vcpu,
                          struct text *why);
void cpu_msr_limits_state(struct cpu_msr_limits *limits, struct device_state *state);
// NULL if the MSR has none.
const struct cpu_msr_limit *cpu_msr_limits_find(const struct cpu_msr_limits *limits,
                                                uint32_t index);
// False with one sentence in `why`.
bool cpu_msr_check(const struct cpu_msr_limit *limit, uint64_t value, struct text *why);
