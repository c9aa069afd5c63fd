// SPDX-License-Identifier: Apache-2.0
// The memory of a guest on QEMU: what it starts with, lends to the host, and gets later.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part memory_part;
