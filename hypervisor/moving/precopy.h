// SPDX-License-Identifier: Apache-2.0
// A guest's memory is copied while it runs, round after round, until the rest takes a moment.
#pragma once

#include "hypervisor/moving/departure.h"
#include "hypervisor/moving/pages.h"

struct precopy {
    struct departure *departure;
    const struct vm *vm;
    struct section_stream *machine, *to;
    struct section_stream spool; // on the volume, for the pages in the place of `to`; or closed
    struct dirty_pages dirty;
    struct page_sender sender;
};

// All return false with one sentence in the streams' `why`.
bool precopy_harvest(struct precopy *copy);
// Until the guest is to be frozen.
bool precopy_converge(struct precopy *copy);
// The rest, of a frozen one.
bool precopy_finish(struct precopy *copy);
