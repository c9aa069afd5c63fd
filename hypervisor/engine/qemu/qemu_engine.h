// SPDX-License-Identifier: Apache-2.0
// Debian's QEMU, unmodified, as an engine (docs/internals/qemu.md).
#pragma once

#include "hypervisor/engine/engine.h"

extern const struct engine qemu_engine;
