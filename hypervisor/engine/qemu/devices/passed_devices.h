// SPDX-License-Identifier: Apache-2.0
// The PCI and USB devices of the host that a guest on QEMU has. They are looked up at each boot.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part passed_devices_part;
