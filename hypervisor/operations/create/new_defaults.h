// SPDX-License-Identifier: Apache-2.0
// The defaults of a new VM that depend on its guest, its volume and its other settings.
#pragma once

#include "hypervisor/vm/hardware/machine_options.h"

struct text;

// The settings that the user has chosen. No default replaces them.
struct chosen_settings {
    const char *os; // "windows", "linux", "other", or NULL
    bool engine, hyperv, clock, display, memory, memory_max;
};

// Chooses the engine of the VM in `target`. `*is_windows` is what the caller knows of the guest;
// the chosen system and an installation CD count too. Afterwards it tells whether the VM has got
// the settings for Windows. Appends lines to `notes`. False with one sentence in `why`.
bool new_defaults_choose_engine(struct machine_options *machine, const char *target,
                                const struct chosen_settings *chosen, bool *is_windows,
                                struct text *notes, struct text *why);
// It is larger with a CD.
void new_defaults_choose_memory(struct machine_options *machine,
                                const struct chosen_settings *chosen);
