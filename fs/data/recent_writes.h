// SPDX-License-Identifier: Apache-2.0
// The writes to a file that the kernel's pages may not show yet. A page that was read before such a
// write and is stored into would bring the old bytes back when it is written back:
//
//   pwrite: kernel drops P ── WRITE: new bytes on the LUN ── invalidate P ──────────── reply
//   store:          fault, READ P: old ── store elsewhere in P ──────── write back P: old bytes
//
// So from its start until the invalidation has ended, each write is laid over the pages that are
// written back. Core only; nothing here waits.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

struct recent_write {
    TAILQ_ENTRY(recent_write) link;
    uint64_t offset, length;
    const uint8_t *data; // NULL: zeros
    bool is_added;
};

TAILQ_HEAD(recent_writes, recent_write);

// `write` and `data` must last until the removal.
void recent_writes_add(struct recent_writes *writes, struct recent_write *write, uint64_t offset,
                       const uint8_t *data, uint64_t length);
// Does nothing if it was not added.
void recent_writes_remove(struct recent_writes *writes, struct recent_write *write);

// A copy of `pages` with the writes applied in their order, aligned for I/O and the caller's to
// free. NULL if no write overlaps them.
uint8_t *recent_writes_apply(const struct recent_writes *writes, uint64_t offset,
                             const uint8_t *pages, size_t length);
