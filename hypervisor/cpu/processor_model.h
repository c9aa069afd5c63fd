// SPDX-License-Identifier: Apache-2.0
// What a machine's processors are: those of the host on which it booted, wherever it moves.
#pragma once

#include <linux/kvm.h>
#include <stdbool.h>
#include <stdint.h>

struct device_state;
struct text;

enum { PROCESSOR_LEAVES_MAX = 256, PROCESSOR_MSRS_MAX = 1024 };

struct processor_model {
    uint32_t leaf_count, msr_count;
    struct kvm_cpuid_entry2 leaves[PROCESSOR_LEAVES_MAX];
    uint32_t msrs[PROCESSOR_MSRS_MAX]; // that a state has, but for the counter and its deadline
    uint32_t tsc_khz, xsave_bytes;
    uint32_t nested_bytes; // at most, of the state of a guest's own guests; 0: it can have none
};

// The host's, in two steps: its leaves of CPUID; and the rest from a processor that has been given
// them. `system` is /dev/kvm, `machine` and `vcpu` what it has made. 0, or -1 and errno.
int processor_model_begin(struct processor_model *model, int system, int machine);
int processor_model_complete(struct processor_model *model, int system, int machine, int vcpu);
// To processor `index`, before it runs. 0, or -1 and errno.
int processor_model_give(const struct processor_model *model, int vcpu, unsigned index);

void processor_model_state(struct processor_model *model, struct device_state *state);
// Whether a guest that knows `wanted` runs on `host`; else `why` names the first thing that
// differs.
bool processor_model_fits(const struct processor_model *wanted, const struct processor_model *host,
                          struct text *why);

// One model-specific register. False: KVM refuses.
bool processor_get_msr(int vcpu, uint32_t index, uint64_t *value);
bool processor_set_msr(int vcpu, uint32_t index, uint64_t value);

enum { MSR_TSC = 0x10, MSR_TSC_DEADLINE = 0x6e0 };
