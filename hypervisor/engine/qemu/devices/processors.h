// SPDX-License-Identifier: Apache-2.0
// The vCPUs of a guest on QEMU, with KVM or emulated.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part processors_part;
