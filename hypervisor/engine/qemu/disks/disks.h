// SPDX-License-Identifier: Apache-2.0
// The disks of a guest on QEMU, each in a slot of its own.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part disks_part;
