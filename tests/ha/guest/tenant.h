// SPDX-License-Identifier: Apache-2.0
// The tenant: a ledger guest (writer.h) that behaves like an operating system, at the cost of a
// ROM. It takes two seconds to boot, in which it answers nothing. Then it drives the devices that
// come, releases those that it is asked for, and has a guest agent. Twice a second it prints
//
//   state BOOT BEAT frozen|thawed NICS MIB...
//
// BOOT is its region of the ledger, BEAT counts these lines, and each MIB is the size of one disk
// after the first. Unless it is frozen, it also adds an entry to the ledger, and writes BOOT and
// BEAT to the first sector of each further disk. The last sector of the first disk begins with a 1
// exactly while it is frozen, so a snapshot shows whether it was.
#pragma once

#include <stdbool.h>

// tenant_agent.c: the part of QEMU's guest agent that freezes and shuts down.
void agent_start(void);
// Answers the requests that have come.
void agent_serve(void);

// tenant_rom.c
bool tenant_is_frozen(void);
// Returns when the first disk has the mark.
void tenant_set_frozen(bool is_to_be);
