// SPDX-License-Identifier: Apache-2.0
// What this host's KVM can do besides its CPU features. `machine` is a descriptor of KVM_CREATE_VM.
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/engine/native/cpu/processor_model.h"
#include "hypervisor/vm/hardware/hardware.h"

// The features that this host can contribute to a baseline.
bool cpu_host_features(struct cpu_features *features, struct text *why);

// Sets KVM up for a VM of hardware level 2, before it has vCPUs. 0, or -1 and errno.
int cpu_host_prepare(int machine, const struct hardware *hardware);
// Whether KVM has the calls that save and load a VM's state.
bool cpu_host_can_pass_state(int machine, const struct hardware *hardware, struct text *why);

// By how many parts per million a guest's TSC frequency may differ from the host's; UINT32_MAX if
// the host can scale it. Opens a file.
uint32_t cpu_host_tsc_tolerance_ppm(int machine);
// Gives a vCPU the guest's TSC frequency.
bool cpu_host_set_tsc(int vcpu, uint32_t guest_khz, uint32_t host_khz, uint32_t tolerance_ppm,
                      struct text *why);
