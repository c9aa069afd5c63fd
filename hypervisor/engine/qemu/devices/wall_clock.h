// SPDX-License-Identifier: Apache-2.0
// QEMU stops a guest's clocks while it is paused or saved, except for the RTC. This part asks the
// guest agent, if there is one, to set the time when the guest runs again.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part wall_clock_part;
