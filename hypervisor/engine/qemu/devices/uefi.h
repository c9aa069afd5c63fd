// SPDX-License-Identifier: Apache-2.0
// The two flash chips of a guest on QEMU that boots with UEFI: the firmware's code, and its
// variables. With Secure Boot only code in SMM can write the variables.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part uefi_part;
