// SPDX-License-Identifier: Apache-2.0
// The settings that say what runs a VM: its engine, and QEMU's machine type.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

// By enum hardware_engine; ends with NULL.
extern const char *const vm_engine_names[];

// That of the oldest QEMU that lunvm supports, so that a VM can run on every host.
enum { VM_MACHINE_TYPE_OLDEST = 702 };

// As in hypervisor/vm/vm_settings.h. A VM on QEMU always shows its type, so vm.json pins it.
bool vm_parse_machine_type(struct hardware *hardware, const char *value, struct text *why);
void vm_format_machine_type(const struct hardware *hardware, struct text *value);
// False with one sentence in `why` if the engine has no machine types.
bool vm_check_machine_type(const struct hardware *hardware, struct text *why);
