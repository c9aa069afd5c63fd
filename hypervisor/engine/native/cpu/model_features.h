// SPDX-License-Identifier: Apache-2.0
// The CPU features of a processor model.
#pragma once

#include "hypervisor/engine/native/cpu/processor_model.h"
#include "hypervisor/vm/hardware/cpu_features.h"

// All feature bits of a model, with or without a name; and the reverse, for the leaves that it has.
struct cpu_features cpu_features_of(const struct processor_model *model);
void cpu_features_store(const struct cpu_features *features, struct processor_model *model);
// The same for a host, with the mitigations added that it does not need.
struct cpu_features cpu_features_offered(const struct processor_model *host);
// The bits of IA32_ARCH_CAPABILITIES that a guest may have on `host`.
uint64_t cpu_features_allowed_capabilities(const struct processor_model *guest,
                                           const struct processor_model *host);
