// SPDX-License-Identifier: Apache-2.0
// A restored guest runs while a thread of its keeper reads its memory: first what somebody waits
// for, a section at a time, and in between the rest. No page is shown before its checksum is right.
//
//   guest touches a page ─► userfaultfd ─► index ─► section ─► UFFDIO_COPY ─► guest goes on
//
// If a section cannot be read the machine is ended, as by a power cut: it never sees a wrong page.
#pragma once

#include "hypervisor/engine/native/moving/remote_ram.h"
#include "hypervisor/link/moving/state_file.h"

struct lazy_load_config {
    const char *path; // of the state, which needs no name afterwards
    struct state_places places;
    uint64_t bytes_per_s; // of what nobody waits for; 0: no limit
    int channel;          // gets ORDER_COMPLETE; open until lazy_load_free
};

// `ram` has a userfaultfd, and may be closed afterwards. NULL with one sentence in `why`.
struct lazy_load *lazy_load_start(const struct lazy_load_config *config,
                                  const struct remote_ram *ram, struct text *why);
// Until all is there, and for ever if it will not be. Also in a child. NULL: nothing.
void lazy_load_wait(const struct lazy_load *load);
// When all is there, or the machine's process has ended. NULL: nothing.
void lazy_load_free(struct lazy_load *load);
