// SPDX-License-Identifier: Apache-2.0
// Further connections of a migration. At the destination each has a process of `lunvm listen`, to
// which the VM's supervisor hands what it needs:
//
//   first    "streams", how many ─►  the supervisor listens at /run/lunvm/streams-ID  ◄─ "streams"
//   further  its kind, ID        ─►  is handed its files there                        ◄─ "welcome"
//
// They are made one after the other, so both sides agree on their order. What returns false has put
// one sentence into the stream's `why`.
#pragma once

#include "hypervisor/link/section.h"

enum { STREAMS_MAX = 8 }; // with the first

// The source. `stream` is open in any case, as after link_connect. `kind` names a section.
bool streams_announce(struct section_stream *first, unsigned further_count);
bool streams_connect(struct section_stream *stream, const struct section_stream *first,
                     const char *kind, uint64_t id, struct text *why);

// The supervisor, which has got "streams". `hand_out` gets a socket to each of the processes, from
// number 1 on.
typedef bool streams_giver(void *context, unsigned number, int socket);
bool streams_admit(struct section_stream *first, uint64_t id, streams_giver *hand_out,
                   void *context);

// A process that has got the first section of a further connection: receives what is handed out,
// as socket_files_receive, and then answers the source.
bool streams_join(struct section_stream *from, void *bytes, size_t length, int *files,
                  unsigned file_count);
bool streams_welcome(struct section_stream *from, bool has_joined);
