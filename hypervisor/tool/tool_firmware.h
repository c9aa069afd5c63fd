// SPDX-License-Identifier: Apache-2.0
// What the subcommands do for --uefi and --tpm. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/operations/boot/firmware.h"
#include "hypervisor/tool/tool_options.h"

extern const struct cli_option tool_firmware_reset_options[];

// For `run`: variables that last until the command ends.
bool tool_firmware_prepare_run(struct machine_options *machine, struct text *why);
