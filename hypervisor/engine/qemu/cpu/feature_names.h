// SPDX-License-Identifier: Apache-2.0
// The CPU features that a guest on QEMU can have, and QEMU's names for them. They are those that
// version 7.2 knows, whichever version runs, so that a guest migrates between the two.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

// Removes the features that QEMU is never asked for.
void feature_names_keep_known(struct cpu_features *features);
// Appends ",NAME=on" for each of them that is in `features`, and if `names_absent`, ",NAME=off" for
// the others.
void feature_names_format(const struct cpu_features *features, bool names_absent,
                          struct text *text);
