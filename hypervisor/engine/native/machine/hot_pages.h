// SPDX-License-Identifier: Apache-2.0
// Pages that a guest with a standby writes again and again. KVM would protect each after every
// checkpoint, and the next write would cost the guest an exit. So a page that is dirty for the
// second time in a period stays writable until that ends, and counts as dirty. Its changes are
// found by comparing (page_changes.h). Pure.
#pragma once

#include <stdint.h>

enum { HOT_PAGES_EPOCHS = 16 }; // of a period

// Of the pages of one word of KVM's log. Zeroed: none was dirty yet.
struct hot_pages {
    uint64_t were_dirty, period;
};

// In each epoch in which the word has bits: returns those that are to be cleared.
uint64_t hot_pages_sift(struct hot_pages *hot, uint64_t word, uint64_t epoch, uint64_t dirty);
