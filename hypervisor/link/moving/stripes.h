// SPDX-License-Identifier: Apache-2.0
// QEMU's stream of bytes, in sections "qemu" over one or several connections, so that each has a
// CPU for its encryption and checksums. Further connections (streams.h) are of the kind "stripe".
//
// The pieces go to the connections by turns, and each connection ends with "end". At the
// destination a token goes round in the same order, and its holder writes to QEMU:
//
//   QEMU ─► piece 0, 3, ... ═ first   ═► supervisor ─┐
//           piece 1, 4, ... ═ further ═► process ────┼─► QEMU
//           piece 2, 5, ... ═ further ═► process ────┘
//
// QEMU's own multifd is not used: it needs sockets with names inside the jail, and in version 7.2 a
// connection that fails can hang the source.
#pragma once

#include <pthread.h>
#include <semaphore.h>

#include "base/text.h"
#include "hypervisor/link/moving/streams.h"

enum { STRIPES_PIECE_BYTES = 1 << 20, STRIPES_WHY_BYTES = 400 };

struct stripe {
    struct section_stream *to, further;
    pthread_t thread;
    sem_t is_full, is_free;
    size_t length; // of the piece in `to`; 0: there are no more
    struct text why;
    char why_bytes[STRIPES_WHY_BYTES];
};

struct stripes {
    struct stripe each[STREAMS_MAX];
    unsigned count, thread_count, next;
    struct text *why;
};

// What returns false or NULL has put one sentence into the `why` of `first`, which may be a file if
// `count` is 1. Nothing else may use `first` until stripes_end, which follows in any case.
bool stripes_begin(struct stripes *stripes, struct section_stream *first, unsigned count,
                   uint64_t id);
// Waits for the space of the next piece, STRIPES_PIECE_BYTES.
uint8_t *stripes_take(struct stripes *stripes);
// Follows each stripes_take, with 0 if there is no piece after all.
bool stripes_send(struct stripes *stripes, size_t length);
// With `is_whole`, returns when all is sent; the caller then says "end" on `first`. Otherwise the
// connections are cut.
bool stripes_end(struct stripes *stripes, bool is_whole);

// The supervisor: writes all to `sink`, a socket, up to the "end" of `first`. `id` is 0 for a file.
// False with a sentence in the `why` of `first`, or in `here` if `sink` may be the cause.
bool stripes_receive(struct section_stream *first, uint64_t id, int sink, struct text *here);
// A process that has got "stripe".
void stripes_serve(struct section_stream *from);
