// SPDX-License-Identifier: Apache-2.0
// The files of a VM that hold an NVRAM (hypervisor/vm/hardware/nvram.h). Each is
// replaced as a whole, so a crash, snapshot or clone finds the contents of one moment.
#pragma once

#include "hypervisor/vm/hardware/nvram.h"
#include "hypervisor/vm/vm.h"

// In the VM's directory.
const char *nvram_file_name(enum nvram_kind kind);
// For messages: "the UEFI variables".
const char *nvram_file_title(enum nvram_kind kind);
// The machine's descriptor of that memfd.
enum machine_file nvram_file_slot(enum nvram_kind kind);

// Reads all of `file` into `nvram`, which counts as saved then. 0 or -errno.
int nvram_file_read(int file, struct nvram *nvram);
// Replaces `name` below the descriptor `directory`, durably and with mode 0600. 0 or -errno.
int nvram_file_write(int directory, const char *name, const uint8_t *bytes, uint32_t length);
// The same for the VM's file, if the run `runner` still holds the VM's lock; else -ENOLCK.
int nvram_file_save(const struct vm *vm, const struct vm_runner *runner, enum nvram_kind kind,
                    const uint8_t *bytes, uint32_t length);

// For a mover: each waits up to 3 s, until the supervisor has saved all, or is not writing. False
// with one sentence in `why`.
bool nvram_files_await_saved(const struct vm *vm, struct text *why);
bool nvram_files_await_idle(const struct vm *vm, struct text *why);
