// SPDX-License-Identifier: Apache-2.0
// Further connections of a move, which carry nothing but pages. At the destination each has a
// process of `lunvm listen`, to which the keeper hands the guest's memory:
//
//   first    "streams", how many ─►  the keeper listens at /run/lunvm/streams-ID
//   further  "stream", ID        ─►  gets the memory there        ◄─ "welcome"
//            "pages"... "round"  ─►                               ◄─ "round"
//
// A page is sent once in a round, and all have answered before the next one: no older one
// overtakes. What returns false has put one sentence into the stream's `why`.
#pragma once

#include "hypervisor/engine/native/moving/remote_ram.h"
#include "hypervisor/link/moving/departure.h"

// The source. `stream` is open in any case, as after link_connect.
bool streams_announce(struct section_stream *first, unsigned further_count);
bool streams_connect(struct section_stream *stream, const char *node, uint64_t id,
                     struct text *why);

// The keeper, which has got "streams".
bool streams_admit(struct section_stream *first, uint64_t id, const struct remote_ram *ram,
                   enum guest_pages pages);
// Who has got "stream", until the source hangs up.
void streams_serve(struct section_stream *from);
