// SPDX-License-Identifier: Apache-2.0
// The NICs of a guest on QEMU, each in a slot of its own. QEMU gets their files already open.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part nics_part;
