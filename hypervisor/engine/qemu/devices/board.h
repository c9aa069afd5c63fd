// SPDX-License-Identifier: Apache-2.0
// What every guest on QEMU has: the chipset, its slots, the clock, the consoles, the watchdog, and
// the kernel or BIOS that it boots.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part board_part;
