// SPDX-License-Identifier: Apache-2.0
// The primary keeps comparing its memory with the standby's, a slice at a time, in case a write has
// escaped the dirty log (rule 148). The guest runs meanwhile, so a page that differs may only have
// been written since the last checkpoint:
//
//   checkpoints   N ──────── N+1 ──────── N+2 ──────── N+3
//   audit           ▲ read and compare                  ▲ what none of the three had is stale
//
// N+1 may already have been taken at the read, and a device logs a write after it has made it. The
// bytes that were read still hold at N+3, so the repair is part of that checkpoint.
//
//   "sums": the first page, and a CRC-32C for each ─►   ◄─ "sums": a bit for each that differs
#pragma once

#include "hypervisor/engine/native/moving/remote_ram.h"

enum { AUDIT_PAGES = 256, AUDIT_EVERY_MS = 50 }; // 20 MiB/s

struct memory_audit {
    uint64_t first, next; // pages
    uint8_t *bytes;       // of the slice, as they were read
    uint8_t suspects[AUDIT_PAGES / 8];
    uint8_t rewritten[AUDIT_PAGES / 8]; // the former suspects that this checkpoint has
    unsigned epochs_left;               // until the suspects are stale; 0: there are none
    uint64_t asked_ms, due_ms;
};

void memory_audit_deinit(struct memory_audit *audit);
// How long until memory_audit_ask has work, at most `limit_ms`.
int memory_audit_rest_ms(const struct memory_audit *audit, int limit_ms);
// Between two checkpoints, with no answer outstanding: sends the next slice's sums.
bool memory_audit_ask(struct memory_audit *audit, const struct remote_ram *ram,
                      struct section_stream *to);
// `to` has got the answer.
bool memory_audit_take(struct memory_audit *audit, struct section_stream *to);
// For each checkpoint. True if the remaining suspects are stale, and are to be sent with it.
bool memory_audit_pass_epoch(struct memory_audit *audit, const uint64_t *pages, uint64_t count);
// Such a page of this checkpoint is sent whole, because the standby's copy may be damaged.
bool memory_audit_doubts(const struct memory_audit *audit, uint64_t page);
// Moves `*index` to the next of them, and returns its bytes; or NULL. It begins at 0.
const uint8_t *memory_audit_take_stale(struct memory_audit *audit, unsigned *index);

// The standby's end, after `from` has got a section "sums".
bool memory_audit_answer(struct section_stream *from, const struct remote_ram *ram);
