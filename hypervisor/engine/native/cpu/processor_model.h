// SPDX-License-Identifier: Apache-2.0
// What a machine's processors are: what they were when it booted, wherever it moves.
#pragma once

#include <linux/kvm.h>
#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/vm/hardware/cpu_words.h"

struct device_state;
struct text;
struct topology;

enum { PROCESSOR_LEAVES_MAX = 256, PROCESSOR_MSRS_MAX = 1024 };
enum { PROCESSOR_PART_BYTES_MAX = 64 << 10 }; // of the XSAVE area, and of the nested state

struct processor_model {
    uint32_t leaf_count, msr_count;
    struct kvm_cpuid_entry2 leaves[PROCESSOR_LEAVES_MAX];
    uint32_t msrs[PROCESSOR_MSRS_MAX]; // that a state has, but for the counter and its deadline
    uint32_t tsc_khz, xsave_bytes;
    uint32_t nested_bytes; // at most, of the state of a guest's own guests; 0: it can have none
    uint64_t capabilities; // IA32_ARCH_CAPABILITIES at boot; a state has it among the MSRs
};

// `letter` names the register, e?x. A leaf that the model lacks is NULL, and its words are 0.
uint32_t *processor_leaf_register(struct kvm_cpuid_entry2 *leaf, char letter);
struct kvm_cpuid_entry2 *processor_model_leaf(struct processor_model *model, uint32_t function,
                                              uint32_t index);
uint32_t processor_model_word(const struct processor_model *model, uint32_t function,
                              uint32_t index, char letter);
void processor_model_add(struct processor_model *model, const struct kvm_cpuid_entry2 *leaf);
void processor_model_drop(struct processor_model *model, uint32_t function); // with all subleaves
// The leaves that KVM returns for `request`, and nothing else. 0, or -1 and errno.
int processor_model_query(struct processor_model *model, int system, unsigned long request);

// The host's, in two steps: its leaves of CPUID; and the rest from a processor that has been given
// them. `system` is /dev/kvm, `machine` and `vcpu` what it has made. 0, or -1 and errno.
int processor_model_begin(struct processor_model *model, int system, int machine);
int processor_model_complete(struct processor_model *model, int system, int machine, int vcpu);
// To processor `index`, before it runs. `topology` is NULL at hardware level 1. 0, or -1 and errno.
int processor_model_give(const struct processor_model *model, const struct topology *topology,
                         int vcpu, unsigned index);

void processor_model_state(struct processor_model *model, struct device_state *state);

// One model-specific register. False: KVM refuses.
bool processor_get_msr(int vcpu, uint32_t index, uint64_t *value);
bool processor_set_msr(int vcpu, uint32_t index, uint64_t value);
// Reads the first few of them with one call, and returns how many. 0: KVM refuses the first.
uint32_t processor_get_msrs(int vcpu, const uint32_t *indices, uint32_t count, uint64_t *values);

enum { MSR_TSC = 0x10, MSR_ARCH_CAPABILITIES = 0x10a, MSR_TSC_DEADLINE = 0x6e0 };
