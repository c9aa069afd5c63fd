// SPDX-License-Identifier: Apache-2.0
// What a machine's ACPI tables say of its devices, in ACPI's machine language (the DSDT).
#pragma once

#include "hypervisor/engine/native/boot/acpi.h"

struct aml;

// Returns where in `aml` the address of the machine's generation goes
// (hypervisor/engine/native/boot/acpi.h).
size_t acpi_describe_devices(struct aml *aml, const struct acpi_machine *machine);
