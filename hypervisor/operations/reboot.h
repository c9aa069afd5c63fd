// SPDX-License-Identifier: Apache-2.0
// Restarts the system of a running guest in an orderly way, from any host. The guest agent is asked
// first. Without one the power button is pressed, and the supervisor boots the guest when it has
// powered off. Ctrl+Alt+Del is no such way: Windows ignores it, and many VMs have no keyboard.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;
struct vm;

// Returns when the guest begins to boot. False with one sentence in `why`; a guest that has not
// obeyed in time is left running.
bool reboot_run(struct vm *vm, uint64_t timeout_ms, struct text *why);
