// SPDX-License-Identifier: Apache-2.0
// The firmware gives the bridge of the VM's slots a memory window for the devices that are there at
// the boot, rounded up to 2 MiB. A guest ignores a later device for which that has no space left.
// Asking for a larger window would change the bridge, which saved states and running guests have as
// it is.
#pragma once

#include "hypervisor/engine/qemu/control/monitor.h"

// Whether one more device of that driver fits. True also if the window has not been set yet.
bool slot_window_has_space(struct monitor *monitor, const char *driver);
