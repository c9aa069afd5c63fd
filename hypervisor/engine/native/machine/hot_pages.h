// SPDX-License-Identifier: Apache-2.0
// Pages that a guest with a standby writes in every epoch. KVM would protect each again after every
// checkpoint, and the next write would cost the guest an exit. So a page that is dirty twice in a
// row stays writable, and counts as dirty. Its changes are found by comparing (page_changes.h).
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Every page is protected again after so many epochs, which shows whether it is still written.
enum { HOT_PAGES_EPOCHS = 16 };

struct hot_pages {
    uint64_t *were_dirty; // in the last epoch, by places in the memfd; NULL: not in use
    uint64_t epoch;
};

// From now on KVM's log keeps its bits when it is read. `machine` is what KVM_CREATE_VM gave. If
// KVM refuses, `hot` stays out of use.
void hot_pages_begin(struct hot_pages *hot, int machine, uint64_t word_count);
void hot_pages_end(struct hot_pages *hot, int machine); // out of use: nothing

// Once an epoch for each word of KVM's log: returns those of its bits that are to be cleared.
uint64_t hot_pages_sift(struct hot_pages *hot, uint64_t word, uint64_t dirty);
