// SPDX-License-Identifier: Apache-2.0
// What KVM has of a machine, for both directions as a device's
// (hypervisor/engine/native/devices/device_state.h). Its structures stand in a state as they are:
// they are the kernel's ABI for x86-64, and name their padding. No processor runs. What KVM refuses
// cuts the state, and `why` names it.
//
// In this order: time, each processor, the controllers, which deliver what is pending to them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cpu_msr_limits;
struct device_state;
struct processor_model;
struct text;
struct vcpus;

struct kvm_state {
    int machine; // what KVM_CREATE_VM gave
    const struct vcpus *vcpus;
    bool has_timer;
    struct text *why;
    uint64_t counter; // the TSC, one for all processors; of kvm_state_time
};

// A guest's clocks go on while it does not run, by the hosts' real-time clocks, and never back.
void kvm_state_time(struct kvm_state *kvm, struct device_state *state);
void kvm_state_processor(struct kvm_state *kvm, unsigned index, struct device_state *state);
void kvm_state_controllers(struct kvm_state *kvm, struct device_state *state);

// Checks the MSRs in what kvm_state_processor has saved, without KVM. False with one sentence in
// `why`; a state that is too short passes.
bool kvm_state_check_msrs(const struct processor_model *model, const struct cpu_msr_limits *limits,
                          struct device_state *state, struct text *why);
