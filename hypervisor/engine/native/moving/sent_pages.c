// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/sent_pages.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/memory.h"
#include "hypervisor/vm/hardware/machine_options.h"

enum {
    PAGE = GUEST_RAM_PAGE_BYTES,
    SHARE = 8,
    CAPACITY_MAX = 2048 * ((1 << 20) / PAGE),
    HASHES_A_SLOT = 8
};

void sent_pages_init(struct sent_pages *sent, uint64_t memory_pages, uint64_t page_count)
{
    uint32_t capacity = (uint32_t)MIN((memory_pages + SHARE - 1) / SHARE, CAPACITY_MAX);
    *sent =
        (struct sent_pages){.slot_of = memory_new(page_count * sizeof(*sent->slot_of)),
                            .slots = memory_new(capacity * sizeof(*sent->slots)),
                            .copies = memory_resize(NULL, capacity, PAGE),
                            .by_content = memory_new(sizeof(uint32_t) * HASHES_A_SLOT * capacity),
                            .capacity = capacity};
    random_init(&sent->random, 1);
}

void sent_pages_deinit(struct sent_pages *sent)
{
    free(sent->slot_of);
    free(sent->slots);
    free(sent->copies);
    free(sent->by_content);
}

static uint8_t *copy_of(const struct sent_pages *sent, uint64_t page)
{
    return sent->copies + (size_t)(sent->slot_of[page] - 1) * PAGE;
}

const uint8_t *sent_pages_find(const struct sent_pages *sent, uint64_t page)
{
    return sent->slot_of[page] != 0 ? copy_of(sent, page) : NULL;
}

// Of a few words, because a match is compared in full anyway.
static uint32_t *place_by_content(const struct sent_pages *sent, const uint8_t *bytes)
{
    uint64_t hash = 0, word;
    for (size_t at = 0; at < PAGE; at += PAGE / 16 + sizeof(word)) {
        memcpy(&word, bytes + at, sizeof(word));
        hash = (hash ^ hash >> 32 ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    }
    return &sent->by_content[(hash >> 32) * HASHES_A_SLOT * sent->capacity >> 32];
}

bool sent_pages_find_equal(const struct sent_pages *sent, const uint8_t *bytes, uint64_t *page)
{
    uint32_t slot = *place_by_content(sent, bytes);
    if (slot == 0)
        return false;
    *page = sent->slots[slot - 1].page;
    return memcmp(copy_of(sent, *page), bytes, PAGE) == 0;
}

static uint32_t free_slot(struct sent_pages *sent)
{
    if (sent->count < sent->capacity)
        return sent->count++;
    for (;;) {
        uint32_t index = (uint32_t)random_below(&sent->random, sent->capacity);
        struct sent_slot *slot = &sent->slots[index];
        if (slot->safe_until <= sent->kept_count) {
            sent->slot_of[slot->page] = 0;
            return index;
        }
    }
}

void sent_pages_keep(struct sent_pages *sent, uint64_t page, const uint8_t *bytes)
{
    bool has_slot = sent->slot_of[page] != 0;
    if (!has_slot)
        sent->slot_of[page] = 1 + free_slot(sent);
    sent->slots[sent->slot_of[page] - 1] =
        (struct sent_slot){page, has_slot ? sent->kept_count + sent->capacity / 2 : 0};
    sent->kept_count++;
    memcpy(copy_of(sent, page), bytes, PAGE);
    *place_by_content(sent, bytes) = sent->slot_of[page];
}
