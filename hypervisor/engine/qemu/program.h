// SPDX-License-Identifier: Apache-2.0
// The QEMU that this host has, and its start in a jail.
#pragma once

#include "hypervisor/engine/qemu/control/assembly.h"
#include "hypervisor/vm/hardware/hardware.h"

// False with one sentence in `why`.
bool qemu_is_installed(struct text *why);
// The same, and it has the machine type.
bool qemu_can_build(const struct hardware *hardware, struct text *why);
// Else a guest that boots is emulated.
bool qemu_has_kvm(void);

// The first words of every command line.
void qemu_program_begin(struct assembly *assembly);
// As a child of our parent, with `output` for what it prints. *pid is as for jail_start.
void qemu_program_start(struct assembly *assembly, int output, pid_t *pid);
