// SPDX-License-Identifier: Apache-2.0
// The primary's copies of the pages that it has lately sent to its standby. When there is no room,
// a random page gives way, unless it was sent again just lately. The oldest would be the
// very next of a guest that sweeps more memory than fits. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/random.h"

struct sent_pages {
    uint32_t *slot_of; // for each page: 1 + its slot; 0: it has none
    struct sent_slot {
        uint64_t page;
        uint64_t safe_until; // a value of `kept_count`
    } * slots;
    uint8_t *copies;      // a page for each slot; only those in use take memory
    uint32_t *by_content; // 1 + the slot that last had a hash; 0: none
    uint32_t capacity, count;
    uint64_t kept_count;
    struct random random;
};

// There is room for an eighth of `memory_pages`, and at most 2 GiB. Pages have numbers below
// `page_count`.
void sent_pages_init(struct sent_pages *sent, uint64_t memory_pages, uint64_t page_count);
void sent_pages_deinit(struct sent_pages *sent);

// NULL: there is no copy. It is valid until the next call of sent_pages_keep.
const uint8_t *sent_pages_find(const struct sent_pages *sent, uint64_t page);
// A page whose copy has these bytes. It may overlook one.
bool sent_pages_find_equal(const struct sent_pages *sent, const uint8_t *bytes, uint64_t *page);
void sent_pages_keep(struct sent_pages *sent, uint64_t page, const uint8_t *bytes);
