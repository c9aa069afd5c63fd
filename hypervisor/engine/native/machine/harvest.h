// SPDX-License-Identifier: Apache-2.0
// Finds the pages that the guest and its devices have written, for dirty_pages.h.
//
// The lock of the machine's devices is held by whoever calls these functions. What returns false
// sets errno.
#pragma once

#include "hypervisor/engine/native/machine/dirty_pages.h"
#include "hypervisor/engine/native/machine/dirty_rings.h"
#include "hypervisor/engine/native/machine/hot_pages.h"

// Bitmaps are by places in the memfd.
struct harvest {
    int machine; // what KVM_CREATE_VM gave
    const struct guest_ram *ram;
    struct dirty_rings rings;
    uint64_t *of_kvm;      // its bitmaps, as last read
    struct hot_pages *hot; // for each word; NULL: KVM protects a page when its bit is read
    uint64_t epoch;
    uint64_t *missed; // the caller's: gets all that is collected too; may be NULL
};

// `ram` has the log of `pages`. `is_logged_elsewhere`: by the kernel or another process, since the
// last call, which takes time for all memory. EOVERFLOW: this log has lost pages.
bool harvest_peek(struct harvest *harvest, struct dirty_pages *pages, bool is_logged_elsewhere);
// The same, after which the pages may be copied. With rings, no vCPU may run.
bool harvest_collect(struct harvest *harvest, struct dirty_pages *pages, bool is_logged_elsewhere);
// Must follow that in epochs: the pages are logged again at their next write, or stay dirty.
bool harvest_protect(struct harvest *harvest, const struct dirty_pages *pages,
                     bool keeps_hot_pages);

// Between these, a peek costs the guest no exits, and hot pages can be kept, unless KVM refuses.
void harvest_begin_epochs(struct harvest *harvest, const struct dirty_pages *pages);
void harvest_end_epochs(struct harvest *harvest); // again: nothing
// The log has ended.
void harvest_end(struct harvest *harvest);
