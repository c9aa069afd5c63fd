// SPDX-License-Identifier: Apache-2.0
// The TPM of a guest on QEMU. QEMU takes this part for its swtpm, and never reaches the real one:
//
//   QEMU ── commands ─► part ── the same, then "get your state" ─► the supervisor's swtpm
//        ── control ──►  └─► checkpoint (peers/swtpm_client.h) ─► NVRAM
//
// So the NVRAM has a change before the guest has the response, and QEMU does not notice when swtpm
// is replaced. The state that QEMU puts into its migration stream is the checkpoint.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part tpm_part;

// Whether QEMU has a command of the guest without its response. The response lands in memory, so
// the last round of a migration must wait for it: QEMU itself waits only after that round.
bool tpm_is_busy(struct driver *driver);
