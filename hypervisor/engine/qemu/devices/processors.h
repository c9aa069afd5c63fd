// SPDX-License-Identifier: Apache-2.0
// The vCPUs of a guest on QEMU, with KVM or emulated.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part processors_part;

// Whether this host has the CPU of a guest that runs with KVM. False with one sentence in `why`.
bool processors_can_receive(struct json_object *facts, struct text *why);
