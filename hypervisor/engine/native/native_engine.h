// SPDX-License-Identifier: Apache-2.0
// The compact hypervisor as an engine (docs/internals/hypervisor.md).
#pragma once

#include "hypervisor/engine/engine.h"

extern const struct engine native_engine;
