// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/missed_pages.h"

#include <stdlib.h>

#include "base/memory.h"
#include "hypervisor/engine/native/machine/machine_state.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, BYTE_COVERS = 8 * PAGE };

// Building the next standby's VM may overwrite the first MiB and the video memory.
void missed_pages_begin(struct machine *machine, uint64_t standby, const uint64_t *unconfirmed,
                        uint64_t count)
{
    const struct guest_ram *ram = &machine->ram;
    uint64_t *missed = memory_new(ram->length / BYTE_COVERS);
    memcpy(missed, machine->move.dirty.words, ram->length / BYTE_COVERS);
    for (uint64_t i = 0; i < count; i++) {
        if (unconfirmed[i] < ram->length / PAGE)
            missed[unconfirmed[i] / 64] |= UINT64_C(1) << unconfirmed[i] % 64;
    }
    memset(missed, UINT8_MAX, MACHINE_FIRMWARE_RAM_BYTES / BYTE_COVERS);
    memset((uint8_t *)missed + ram->video.offset / BYTE_COVERS, UINT8_MAX,
           ram->video.length / BYTE_COVERS);
    machine->harvest.missed = missed;
    machine->move.missed = (struct missed_pages){.standby = standby};
}

void missed_pages_give(struct machine *machine)
{
    struct dirty_pages *dirty = &machine->move.dirty;
    for (uint64_t i = 0; i < dirty->word_count; i++) {
        dirty->words[i] = 0;
        dirty_pages_add_word(dirty, i, machine->harvest.missed[i]);
    }
}

void missed_pages_end(struct machine *machine)
{
    free(machine->harvest.missed);
    machine->harvest.missed = NULL;
    machine->move.missed = (struct missed_pages){.standby = 0};
}
