// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/hot_pages.h"

#include <linux/kvm.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "base/check.h"
#include "base/memory.h"

static bool set_manual(int machine, bool is_manual)
{
    struct kvm_enable_cap wish = {.cap = KVM_CAP_MANUAL_DIRTY_LOG_PROTECT2,
                                  .args = {is_manual ? KVM_DIRTY_LOG_MANUAL_PROTECT_ENABLE : 0}};
    return ioctl(machine, KVM_ENABLE_CAP, &wish) == 0;
}

void hot_pages_begin(struct hot_pages *hot, int machine, uint64_t word_count)
{
    if (set_manual(machine, true))
        *hot = (struct hot_pages){.were_dirty = memory_new(word_count * sizeof(uint64_t))};
}

void hot_pages_end(struct hot_pages *hot, int machine)
{
    if (hot->were_dirty == NULL)
        return;
    CHECK(set_manual(machine, false));
    free(hot->were_dirty);
    hot->were_dirty = NULL;
}

// The words take turns, so that no epoch has all the exits.
uint64_t hot_pages_sift(struct hot_pages *hot, uint64_t word, uint64_t dirty)
{
    bool has_turn = (word + hot->epoch) % HOT_PAGES_EPOCHS == 0;
    uint64_t kept = has_turn ? 0 : hot->were_dirty[word];
    hot->were_dirty[word] = dirty;
    return dirty & ~kept;
}
