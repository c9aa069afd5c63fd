// SPDX-License-Identifier: Apache-2.0
// An NVRAM in a saved state.
#pragma once

#include "hypervisor/vm/hardware/nvram.h"

struct device_state;

// Passes whether the file lacks a change, so that the destination of a migration saves it. The
// device passes the contents. Returns as nvram_end_change.
bool nvram_state(struct nvram *nvram, struct device_state *state);
