// SPDX-License-Identifier: Apache-2.0
// The primary's copies of the pages that it has lately sent to its standby. When there is no room,
// a page that was not sent again since the last search gives way. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct sent_pages {
    uint32_t *slot_of; // for each page of the guest: 1 + its slot; 0: it has none
    struct sent_slot {
        uint64_t page;
        bool is_recent;
    } * slots;
    uint8_t *copies; // a page for each slot; only those in use take memory
    uint32_t capacity, count, next_victim;
};

// There is room for an eighth of the guest's memory, and at most 256 MiB.
void sent_pages_init(struct sent_pages *sent, uint64_t memory_pages);
void sent_pages_deinit(struct sent_pages *sent);

// NULL: there is no copy. It is valid until the next call of sent_pages_keep.
const uint8_t *sent_pages_find(const struct sent_pages *sent, uint64_t page);
void sent_pages_keep(struct sent_pages *sent, uint64_t page, const uint8_t *bytes);
