// SPDX-License-Identifier: Apache-2.0
// The files of a VM's UEFI and TPM. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

struct firmware_wish {
    const char *code; // the file with UEFI's code, or NULL
    bool resets_uefi, resets_tpm, updates_certificates;
};

bool firmware_check(const struct vm *vm, struct firmware_wish wish, struct text *why);
// Provides and resets the files. `vm` is locked, and has its new settings.
bool firmware_change(const struct vm *vm, struct firmware_wish wish, const struct remarks *remarks,
                     struct text *why);
// After a change of the description: warns if the firmware cannot read the first disk.
void firmware_warn_of_bus(const struct vm *vm, const struct remarks *remarks);
// For a new VM, and before a start that will enroll the keys: warns if Secure Boot is on and this
// host lacks Microsoft's 2023 certificates.
void firmware_warn_of_certificates(const struct hardware *hardware, const struct remarks *remarks);
// Before a snapshot or clone: waits until a running VM's files have what its guest has written.
// Warns if they cannot be saved.
void firmware_flush(const struct vm *vm, const struct remarks *remarks);
