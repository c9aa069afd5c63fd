// SPDX-License-Identifier: Apache-2.0
// The memory of a guest on QEMU: what it starts with, lends to the host, and gets later.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part memory_part;

// Before version 9, QEMU's emulator misses writes to pages that a migration has copied, but only in
// memory whose size is a multiple of 256 KiB. So an emulated guest gets a little more where that is
// possible. False: it is not.
bool memory_is_padded(const struct driver *driver);
