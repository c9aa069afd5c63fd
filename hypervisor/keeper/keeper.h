// SPDX-License-Identifier: Apache-2.0
// The process that stays with a machine in the background: it has its disks exported, holds its
// lock, passes its console on, does what is asked for at its control socket, and begins its next
// life after a reset.
//
//   lunvm start ─► keeper ─┬─► life ─► guest
//                          ├─► `lunfs export create`, and delete in the end
//   lunvm console ◄────────┤ /run/lunvm/NAME-INODE/console
//   lunvm stop, pause ... ─┘                       control
//   who speaks with QEMU's guest agent ─► life ◄── agent
//
// SIGTERM cuts the machine's power.
#pragma once

#include <stdbool.h>

struct arrival;
struct text;
struct vm;

// What the supervisor needs of the layers above it. False with one sentence in `why`.
struct keeper_upcalls {
    // Takes the VM's reservation from this host's pool, in place of its former one.
    bool (*admit)(const struct vm *vm, struct text *why);
    // Checks that `next` (vm_pending_next) can boot here, carries out its actions, and saves it.
    bool (*settle)(struct vm *next, struct text *why);
};

#define KEEPER_AGENT_PORT "org.qemu.guest_agent.0" // where the agent listens in the guest

// `vm` has been taken, its run directory is there. It boots, or goes on as `arrival` says, if that
// is not NULL. The socket `started` gets a byte when the guest runs, and is closed if it never
// does: then the reason stands on standard error. Does not return.
_Noreturn void keeper_run(struct vm *vm, struct arrival *arrival, int started,
                          const struct keeper_upcalls *upcalls);
