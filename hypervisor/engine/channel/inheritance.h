// SPDX-License-Identifier: Apache-2.0
// What a life's process keeps of the supervisor's descriptors.
#pragma once

#include "hypervisor/engine/engine.h"

// Closes all but the standard streams, the locks, `channel`, `usher`, and the machine's files and
// taps.
void inheritance_keep_own(const struct machine_options *machine, const struct life_files *files,
                          int channel, int usher);
