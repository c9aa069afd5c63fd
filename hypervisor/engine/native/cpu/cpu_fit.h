// SPDX-License-Identifier: Apache-2.0
// Whether a host can continue a guest that has booted on another one. Only what the guest can see
// counts. cpu_msrs.h does the same for MSRs.
#pragma once

#include "hypervisor/engine/native/cpu/processor_model.h"

// False with one sentence in `why`, which names what the host lacks.
bool cpu_fits(const struct processor_model *guest, const struct processor_model *host,
              struct text *why);
// Whether the guest can run VMs, so that it has nested state.
bool cpu_can_nest(const struct processor_model *guest);
