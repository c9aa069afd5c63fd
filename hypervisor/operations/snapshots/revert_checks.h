// SPDX-License-Identifier: Apache-2.0
// What can be known of a revert while the guest still runs, so that it is not powered off in vain.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;
struct vm;

// Whether the VM, which runs on this host, can be reverted to the snapshot and then boot or
// continue here. Does not disturb it. With true, `then` has the snapshot's description and needs
// vm_unload. False with one sentence in `why`.
bool revert_check_running(const struct vm *vm, const char *snapshot, struct vm *then,
                          struct text *why);
// Changes when the VM's description, a disk or a boot file is replaced.
uint32_t revert_stamp_files(const struct vm *vm);
