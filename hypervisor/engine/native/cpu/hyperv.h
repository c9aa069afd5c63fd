// SPDX-License-Identifier: Apache-2.0
// Hyper-V enlightenments, as in Microsoft's Top Level Functional Specification (TLFS). KVM
// implements them. lunvm announces them, and lists their MSRs, which hold all of their state.
#pragma once

#include "hypervisor/engine/native/cpu/processor_model.h"

// Adds Hyper-V's leaves to the host's model, and moves KVM's behind them. `system` is /dev/kvm.
// False with one sentence in `why`.
bool hyperv_add_leaves(struct processor_model *model, int system, struct text *why);
// Adds the MSRs of what the model announces, in the order in which they must be loaded.
void hyperv_add_msrs(struct processor_model *model);
// Enables what the model announces on a new vCPU. 0, or -1 and errno.
int hyperv_prepare_vcpu(const struct processor_model *model, int vcpu);
// Answers KVM_EXIT_HYPERV.
void hyperv_answer(struct kvm_hyperv_exit *exit);
