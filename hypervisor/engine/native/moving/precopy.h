// SPDX-License-Identifier: Apache-2.0
// A guest's memory is copied while it runs, round after round, until the rest takes a moment.
#pragma once

#include <pthread.h>

#include "base/text.h"
#include "hypervisor/engine/native/moving/remote_ram.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/moving/state_file.h"
#include "hypervisor/link/pages.h"

// One of page_streams.h, with a thread in each round.
struct precopy_stream {
    struct precopy *copy;
    struct section_stream to;
    struct page_sender sender;
    pthread_t thread;
    struct text why;
    char why_bytes[400];
};

struct precopy {
    struct departure *departure;
    const struct vm *vm;
    struct section_stream *machine, *to;
    struct section_stream spool; // on the volume, for the pages in the place of `to`; or closed
    struct remote_ram ram;
    struct page_sender sender;
    struct state_index index; // if `to` is a file
    struct precopy_stream further[STREAMS_MAX - 1];
    unsigned further_count;
    bool catches_up;      // the other side's memory does not begin as zeroes
    pthread_mutex_t lock; // of these two
    struct dirty_pages dirty;
    uint64_t next_page;
};

// All return false with one sentence in the streams' `why`.
// As many as the departure wishes for.
bool precopy_add_streams(struct precopy *copy);
bool precopy_harvest(struct precopy *copy);
// Until the guest is to be frozen.
bool precopy_converge(struct precopy *copy);
// The rest, of a frozen one.
bool precopy_finish(struct precopy *copy);

// All but `machine` and `to`.
void precopy_deinit(struct precopy *copy);
