// SPDX-License-Identifier: Apache-2.0
// A node that restarts its daemon leaves the cluster, and so loses its locks. Until it has them
// again, no member grants a byte-range lock or frees a deleted file (rule 158).
//
//   n1  BEGIN ─► leaves ··· exec ··· joins ─ CHECK ─► reopens files, retakes locks ─ END ─►
//   n2     └─ takes its waiting requests back ─┴─ only these two views? ──────────────┴─ asks again
//
// The questions are glimpses. Metadata thread only; the functions that ask wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/locks/glimpse/glimpse.h"

struct range_locks;
struct restart_hold;
struct volume;

// Kinds of glimpse. The argument is the ticket's token.
enum { RESTART_GLIMPSE_BEGIN = 0x200, RESTART_GLIMPSE_CHECK, RESTART_GLIMPSE_END };

// What a worker leaves for the next one, in the mount's state. All zero: nothing.
struct restart_ticket {
    uint64_t token;
    uint64_t until_ns; // of the boot clock: each member holds at least so long
    uint32_t peer_count;
    uint32_t has_left_cleanly;
};

// Becomes the volume's `restart_hold`. `ranges` are of range_locks_dlm_new. Never NULL.
struct restart_hold *restart_hold_new(struct volume *volume, struct range_locks *ranges);
// For a volume that has failed: requests that were held back go on, to be refused.
void restart_hold_abandon(struct restart_hold *hold);
// After the volume has stopped. NULL is ignored.
void restart_hold_free(struct restart_hold *hold);

// In the worker that leaves. It first waits for another node's restart. True if all members hold;
// otherwise none does, and the ticket is empty.
bool restart_hold_begin(struct restart_hold *hold, struct restart_ticket *ticket);
// Then, before it closes its files.
void restart_hold_leave(struct restart_hold *hold);
// In the next worker, before it looks at orphans. It empties the ticket.
void restart_hold_adopt(struct restart_hold *hold, struct restart_ticket *ticket);
// Once its descriptors are open again, or lost.
void restart_hold_note_decided(struct restart_hold *hold);
// Once its exports have their locks too, or the restart is called off.
void restart_hold_end(struct restart_hold *hold);

// Whether the deleted files that the last worker had open are whole so far. Both accept NULL.
bool restart_hold_keeps_files(const struct restart_hold *hold);
// Whether no other node has got a byte-range lock since then, so far.
bool restart_hold_keeps_locks(const struct restart_hold *hold);

ssize_t restart_hold_serve(struct restart_hold *hold, const struct glimpse_question *question);
