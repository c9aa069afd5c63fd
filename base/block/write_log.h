// SPDX-License-Identifier: Apache-2.0
// Where a range of the volume was written to while it is copied elsewhere. Whoever writes notes it
// when the write has ended, from any thread; nobody allocates or waits for I/O in that. With no
// copy under way it costs a look at one pointer that does not change, and one into the read cache.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/block/read_cache.h"

struct write_log_period;

struct write_log {
    _Atomic(struct write_log_period *) current; // NULL: nobody asks
    struct write_log_period *last;              // all that were, until the deinit
    struct read_cache *read_cache;              // is told of each write; may be NULL
};

void write_log_init(struct write_log *log);
void write_log_deinit(struct write_log *log); // nobody writes any more

// From now on writes to bytes [start, end) are noted; all that was noted before is forgotten.
void write_log_begin(struct write_log *log, uint64_t start, uint64_t end);
void write_log_end(struct write_log *log);
static inline bool write_log_is_on(const struct write_log *log)
{
    return atomic_load_explicit(&log->current, memory_order_relaxed) != NULL;
}

void write_log_mark(struct write_log_period *period, uint64_t offset, uint64_t length);
static inline void write_log_note(struct write_log *log, uint64_t offset, uint64_t length)
{
    struct write_log_period *period = atomic_load_explicit(&log->current, memory_order_acquire);
    if (__builtin_expect(period != NULL, 0))
        write_log_mark(period, offset, length);
    if (log->read_cache != NULL)
        read_cache_forget(log->read_cache, offset, length);
}

enum { WRITE_LOG_PIECE_BYTES = 1 << 20 };
// A piece that was written to, at most WRITE_LOG_PIECE_BYTES of it, whose mark is taken away.
// False: there is none. On one thread.
bool write_log_take(struct write_log *log, uint64_t *offset, uint64_t *length);
bool write_log_is_empty(const struct write_log *log);
