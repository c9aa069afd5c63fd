// SPDX-License-Identifier: Apache-2.0
// What a VM on QEMU may have that costs it abilities. The refusals and the table in
// docs/reference/vm.md come from these rows.
#pragma once

#include "hypervisor/engine/engine.h"

extern const struct engine_hindrance qemu_hindrances[];
