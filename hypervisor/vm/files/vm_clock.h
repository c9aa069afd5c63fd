// SPDX-License-Identifier: Apache-2.0
// How far the guest has set its RTC from the time that the setting `clock` names:
//
//   DIRECTORY/clock.json    {"clock": "local", "offset_seconds": -3600}
//
// There is no file until the guest sets another time. Snapshots, clones and backups include it.
#pragma once

#include "hypervisor/vm/vm.h"

// The offset is 0 if the file is missing, or was written for the other setting, and after a failure
// to read or parse it, which puts one sentence into `why`.
bool vm_clock_load(const struct vm *vm, int64_t *offset, struct text *why);
// Writes only what differs. False with one sentence in `why`.
bool vm_clock_store(const struct vm *vm, int64_t offset, struct text *why);
