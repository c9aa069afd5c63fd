// SPDX-License-Identifier: Apache-2.0
// Whether a VM is to be fault tolerant, and how:
//
//   DIRECTORY/tolerance.json   {"version": 1, "enabled": true, "standby": "n2", "timeout_ms": 1000,
//                               "compress": false}
//
// Backups and replicas have the file, a clone does not, and a revert keeps the present one. It is
// never removed, because an incremental backup removes no file.
#pragma once

#include "hypervisor/vm/vm.h"

enum {
    TOLERANCE_TIMEOUT_MS = 1000,
    TOLERANCE_TIMEOUT_MS_MIN = 100,
    TOLERANCE_TIMEOUT_MS_MAX = 20000,
    TOLERANCE_HOST_BYTES = 256,
};

struct vm_tolerance {
    bool is_enabled;
    char host[TOLERANCE_HOST_BYTES]; // preferred for the standby; "": none
    uint64_t timeout_ms;
    bool compresses;
    bool is_newer; // a later release has written the file
};

// A VM without the file is not fault tolerant. A file that cannot be read or parsed is a failure,
// with a sentence in `why`; an invalid member has its default. `vm` need only have been found.
bool vm_tolerance_read(const struct vm *vm, struct vm_tolerance *wish, struct text *why);
// True also after such a failure.
bool vm_tolerance_may_be_enabled(const struct vm *vm);
// Replaces the file atomically. Hold vm_labels_lock. False with a sentence in `why`.
bool vm_tolerance_write(const struct vm *vm, const struct vm_tolerance *wish, struct text *why);
bool vm_tolerance_is_same(const struct vm_tolerance *one, const struct vm_tolerance *other);

// A standby has no balloon and may get any page, so neither a reservation nor a limit lowers this.
uint64_t vm_standby_bytes(const struct vm *vm);
