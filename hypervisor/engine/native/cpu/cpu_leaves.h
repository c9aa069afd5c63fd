// SPDX-License-Identifier: Apache-2.0
// Turns the CPUID leaves of the host into those of a VM of hardware level 2, and one vCPU's.
// Nothing here asks KVM.
#pragma once

#include "hypervisor/engine/native/cpu/processor_model.h"
#include "hypervisor/vm/hardware/hardware.h"
#include "hypervisor/vm/hardware/topology.h"

// cpu_leaves.c: applies the baseline, and hides nested virtualization and the PMU unless they are
// on. False with one sentence in `why`: the host lacks something that the VM is to have.
bool cpu_leaves_select(struct processor_model *model, const struct hardware *hardware,
                       struct text *why);

// cpu_topology.c: describes the topology, in the leaves that all vCPUs share.
void cpu_leaves_describe_topology(struct processor_model *model, const struct topology *topology);
// Adds the numbers of vCPU `index` to a copy of one of those leaves.
void cpu_leaves_identify(struct kvm_cpuid_entry2 *leaf, const struct topology *topology,
                         unsigned index);
