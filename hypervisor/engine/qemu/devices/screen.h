// SPDX-License-Identifier: Apache-2.0
// The screen, keyboard and tablet of `--display vga` on QEMU, and their side of the frame and the
// inputs (hypervisor/link/screen/screen_frame.h).
//
// The part is a client of QEMU's VNC server, which listens nowhere. QEMU scans the screen while it
// has a client, so the part connects at the first input and hangs up when none has come for a
// while.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part screen_part;
