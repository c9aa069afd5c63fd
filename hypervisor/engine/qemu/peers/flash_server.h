// SPDX-License-Identifier: Apache-2.0
// An NVRAM as the drive behind QEMU's flash, by NBD. QEMU writes each change through and waits for
// the answer, so the NVRAM is never behind the guest, whenever QEMU dies.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"
#include "hypervisor/vm/hardware/nvram.h"

// Returns when QEMU has hung up or sends nonsense. Changes are reported as those of NVRAM_UEFI.
void flash_server_run(int socket, struct nvram *nvram, struct driver *driver);
