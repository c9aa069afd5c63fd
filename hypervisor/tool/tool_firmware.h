// SPDX-License-Identifier: Apache-2.0
// What the subcommands do for --uefi and --tpm. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/tool/tool_options.h"

extern const struct cli_option tool_firmware_reset_options[];

struct tool_firmware_wish {
    const char *code; // --firmware, or NULL
    bool resets_uefi, resets_tpm, updates_certificates;
};
struct tool_firmware_wish tool_firmware_wish_of(const struct tool_options *options);
bool tool_firmware_check(const struct vm *vm, struct tool_firmware_wish wish, struct text *why);
// For `set`, with the new settings in `vm`, which is locked: provides and resets the files.
// With UEFI, --firmware names its code and is dealt with here.
bool tool_firmware_change(const struct vm *vm, struct tool_firmware_wish wish, struct text *why);
// After a change of the description: warns if the firmware cannot read the first disk.
void tool_firmware_warn_of_bus(const struct vm *vm);
// For a new VM, and before a start that will enroll the keys: warns if Secure Boot is on and this
// host lacks Microsoft's 2023 certificates.
void tool_firmware_warn_of_certificates(const struct hardware *hardware);
// For `run`: variables that last until the command ends.
bool tool_firmware_prepare_run(struct machine_options *machine, struct text *why);
// Before a snapshot or clone: waits until a running VM's files have what its guest has written.
// Warns if they cannot be saved.
void tool_firmware_flush(const struct vm *vm);
