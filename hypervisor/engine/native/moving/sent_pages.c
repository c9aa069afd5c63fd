// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/sent_pages.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/memory.h"
#include "hypervisor/vm/hardware/machine_options.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, SHARE = 8, CAPACITY_MAX = (256 << 20) / PAGE };

void sent_pages_init(struct sent_pages *sent, uint64_t memory_pages)
{
    uint32_t capacity = (uint32_t)MIN((memory_pages + SHARE - 1) / SHARE, CAPACITY_MAX);
    *sent = (struct sent_pages){.slot_of = memory_new(memory_pages * sizeof(*sent->slot_of)),
                                .slots = memory_new(capacity * sizeof(*sent->slots)),
                                .copies = memory_resize(NULL, capacity, PAGE),
                                .capacity = capacity};
}

void sent_pages_deinit(struct sent_pages *sent)
{
    free(sent->slot_of);
    free(sent->slots);
    free(sent->copies);
}

static uint8_t *copy_of(const struct sent_pages *sent, uint64_t page)
{
    return sent->copies + (size_t)(sent->slot_of[page] - 1) * PAGE;
}

const uint8_t *sent_pages_find(const struct sent_pages *sent, uint64_t page)
{
    return sent->slot_of[page] != 0 ? copy_of(sent, page) : NULL;
}

static uint32_t free_slot(struct sent_pages *sent)
{
    if (sent->count < sent->capacity)
        return sent->count++;
    for (;;) {
        uint32_t index = sent->next_victim;
        struct sent_slot *slot = &sent->slots[index];
        sent->next_victim = index + 1 < sent->capacity ? index + 1 : 0;
        if (!slot->is_recent) {
            sent->slot_of[slot->page] = 0;
            return index;
        }
        slot->is_recent = false;
    }
}

void sent_pages_keep(struct sent_pages *sent, uint64_t page, const uint8_t *bytes)
{
    bool has_slot = sent->slot_of[page] != 0;
    if (!has_slot)
        sent->slot_of[page] = 1 + free_slot(sent);
    sent->slots[sent->slot_of[page] - 1] = (struct sent_slot){page, .is_recent = has_slot};
    memcpy(copy_of(sent, page), bytes, PAGE);
}
