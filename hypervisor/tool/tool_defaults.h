// SPDX-License-Identifier: Apache-2.0
// What `lunvm create` chooses by itself, and how --dry-run shows it.
#pragma once

#include "hypervisor/tool/tool_options.h"

// For a VM that is to install Windows: devices that its installer has drivers for. With --os
// also UEFI, and more memory and vCPUs. Options that were given stay.
void tool_defaults_suit_windows(struct tool_options *options);
// Prints the settings, or adds them to the result of --json.
void tool_defaults_show(const struct tool_options *options);
// For a NIC that is added to `machine`. Windows, which is known by its Hyper-V enlightenments, gets
// the model of its first NIC, or else one that it has a driver for from the start.
void tool_defaults_suit_nic(const struct machine_options *machine, struct card_options *card);
