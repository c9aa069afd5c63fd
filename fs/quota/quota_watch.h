// SPDX-License-Identifier: Apache-2.0
// While a node counts the inodes of a volume that is not frozen, every member records the addresses
// of the metadata blocks that it writes in place. The counting node collects them (rule 146).
//
// A watch fails with -ESTALE if any write may be missing: the membership has changed, a node was
// recovered, or a member does not know these questions, does not answer, or has written too much.
// Metadata thread only.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct glimpse_answer;
struct glimpse_question;
struct quota;
struct quota_count;

// --- the counting node ---------------------------------------------------------------------------

struct quota_watch {
    struct quota *quota;
    uint64_t id;
    uint64_t view_count; // glimpses_view_count at the beginning
};

// Has all members begin to record. 0 or -ESTALE; quota_watch_end follows either. Waits.
int quota_watch_begin(struct quota_watch *watch, struct quota *quota);
// Notes in `count` what the members have written since the last call. If this node has not frozen
// the volume, they write back first, so that little is left for the freeze. 0 or -ESTALE. Waits.
int quota_watch_collect(struct quota_watch *watch, struct quota_count *count, bool is_frozen);
// Waits.
void quota_watch_end(struct quota_watch *watch);

// --- every member --------------------------------------------------------------------------------

// Kinds of glimpse, after QUOTA_GLIMPSE_LEDGER. The argument is the watch's ID. The answer to TAKE
// is an array of le64_t addresses; if it is full, there may be more.
enum { QUOTA_GLIMPSE_BEGIN = 0x101, QUOTA_GLIMPSE_TAKE, QUOTA_GLIMPSE_END };
// A record that would hold more addresses than this is dropped.
enum { QUOTA_WATCH_ADDRESSES_MAX = 1 << 20 };

// A glimpse_server for those kinds. Waits.
ssize_t quota_watch_serve(struct quota *quota, const struct glimpse_question *question,
                          struct glimpse_answer *answer);
// After the journal has written a block in place. Does not wait.
void quota_watch_note_written(struct quota *quota, uint64_t address);
// Makes all watches fail.
void quota_watch_drop_records(struct quota *quota);
