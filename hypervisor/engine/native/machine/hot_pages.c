// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/hot_pages.h"

// The periods of the words end by turns, so that no epoch has all the exits.
uint64_t hot_pages_sift(struct hot_pages *hot, uint64_t word, uint64_t epoch, uint64_t dirty)
{
    uint64_t period = (word + epoch) / HOT_PAGES_EPOCHS;
    uint64_t kept = period == hot->period ? hot->were_dirty : 0;
    *hot = (struct hot_pages){kept | dirty, period};
    return dirty & ~kept;
}
