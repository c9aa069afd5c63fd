// SPDX-License-Identifier: Apache-2.0
// What `lunvm create` chooses by itself, and how --dry-run shows it.
#pragma once

#include "hypervisor/tool/tool_options.h"

// For a VM that is to install Windows: devices that its installer has drivers for. With --os
// also UEFI, and more memory and vCPUs. Options that were given stay.
void tool_defaults_suit_windows(struct tool_options *options);
// Prints the settings, or adds them to the result of --json.
void tool_defaults_show(const struct tool_options *options);
