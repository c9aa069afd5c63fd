// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/inheritance.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/vm/hardware/machine_options.h"

// A guest that breaks out finds nothing of the keeper's.
static void close_others(const int *kept, unsigned count)
{
    int next = STDERR_FILENO + 1, first = 0;
    while (first < INT_MAX) {
        first = INT_MAX;
        for (unsigned i = 0; i < count; i++) {
            if (kept[i] >= next && kept[i] < first)
                first = kept[i];
        }
        if (first > next)
            close_range((unsigned)next, (unsigned)first - 1, 0);
        next = first < INT_MAX ? first + 1 : first;
    }
}

void inheritance_keep_own(const struct machine_options *machine, const struct life_files *files,
                          int channel)
{
    int kept[3 + MACHINE_FILES + MACHINE_CARDS_MAX * CARD_QUEUES_MAX] = {channel, files->locks[0],
                                                                         files->locks[1]};
    unsigned count = 3 + MACHINE_FILES;
    memcpy(kept + 3, machine->files, sizeof(machine->files));
    for (unsigned i = 0; i < machine->card_count; i++) {
        const struct card_files *held = &machine->cards[i].held;
        memcpy(kept + count, held->taps, held->count * sizeof(*kept));
        count += held->count;
    }
    close_others(kept, count);
}
