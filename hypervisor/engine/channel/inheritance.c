// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/inheritance.h"

#include <string.h>

#include "base/host/descriptors.h"
#include "hypervisor/vm/hardware/machine_options.h"

// A guest that breaks out finds nothing of the keeper's.
void inheritance_keep_own(const struct machine_options *machine, const struct life_files *files,
                          int channel, int usher)
{
    int kept[4 + MACHINE_FILES + MACHINE_CARDS_MAX * CARD_QUEUES_MAX] = {
        channel, usher, files->locks[0], files->locks[1]};
    unsigned count = 4 + MACHINE_FILES;
    memcpy(kept + 4, machine->files, sizeof(machine->files));
    for (unsigned i = 0; i < machine->card_count; i++) {
        const struct card_files *held = &machine->cards[i].held;
        memcpy(kept + count, held->taps, held->count * sizeof(*kept));
        count += held->count;
    }
    descriptors_keep_only(kept, count);
}
