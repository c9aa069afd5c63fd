// SPDX-License-Identifier: Apache-2.0
// The engine that new VMs of a volume get. VOLUME/.lunvm/engine has its name, and is replaced as a
// whole. Without the file it is the compact one.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

// False with one sentence in `why`.
bool default_engine_read(const char *volume, enum hardware_engine *engine, struct text *why);
bool default_engine_write(const char *volume, enum hardware_engine engine, struct text *why);
