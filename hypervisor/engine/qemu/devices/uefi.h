// SPDX-License-Identifier: Apache-2.0
// The two flash chips of a guest on QEMU that boots with UEFI: the firmware's code, and its
// variables. With Secure Boot only code in SMM can write the variables.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part uefi_part;

// Grows with each change of the variables. QEMU does not mark its flash as dirty, so a migration
// during which this has grown may have sent an older or a mixed state.
uint64_t uefi_variables_version(const struct driver *driver);
