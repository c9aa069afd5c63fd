// SPDX-License-Identifier: Apache-2.0
// Further connections (hypervisor/link/moving/streams.h) of the kind "stream", which carry nothing
// but pages. Their processes are handed the guest's memory:
//
//   "pages"... "round"  ─►      ◄─ "round"
//
// A page is sent once in a round, and all have answered before the next one: no older one
// overtakes. What returns false has put one sentence into the stream's `why`.
#pragma once

#include "hypervisor/engine/native/moving/remote_ram.h"

// The keeper, which has got "streams".
bool page_streams_admit(struct section_stream *first, uint64_t id, const struct remote_ram *ram,
                        enum guest_pages pages);
// Who has got "stream", until the source hangs up.
void page_streams_serve(struct section_stream *from);
