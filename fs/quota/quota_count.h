// SPDX-License-Identifier: Apache-2.0
// Counts what owners use, from the blocks on the LUN and without locks (rule 146). The count
// remembers what each block has contributed, so it can begin while the volume changes:
//
//   new ─► read ─► note_written ... ─► read ─► ... ─► frozen: note_written ... ─► finish
//
// The sums are exact after quota_count_finish, if every block that was written since the first read
// began has been noted. On a volume that is frozen throughout, quota_count_finish alone does it
// all. Metadata thread only, in a coroutine.
#pragma once

#include <stdint.h>
#include <uthash.h>

#include "fs/structures/quota_charge.h"

struct quota_count;
struct volume;

struct quota_counted {
    uint64_t key; // quota_key
    int64_t blocks, inodes;
    UT_hash_handle by_key;
};

enum { QUOTA_COUNT_READERS_MAX = 16 };
// The memory that an inode or a tree node takes. A count may use as much as the mount's cache.
enum { QUOTA_COUNT_BLOCK_BYTES = 200 };

// Called after each block, with the number of inodes so far. An error ends the count.
typedef int quota_count_progress(void *context, uint64_t inode_count);

// Never NULL.
struct quota_count *quota_count_new(struct volume *volume, quota_count_progress *progress,
                                    void *context);
// Waits.
void quota_count_free(struct quota_count *count);

// The block has been written, so it is read again if the count has used it. Not during a read.
void quota_count_note_written(struct quota_count *count, uint64_t address);

// Reads what is new or noted, and what that leads to, with `reader_count` requests in flight. An
// invalid block is no error yet. 0; -E2BIG: it needs too much memory; an error of the device, or
// that of `progress`. Waits.
int quota_count_read(struct quota_count *count, unsigned reader_count);
// While the volume is frozen (freeze_hold). As quota_count_read, but also reports and returns
// damage. -ESTALE: outdated blocks have misled this count, and a new one is needed. -EAGAIN: it
// would read more than `block_max` blocks; only after this result can the count continue.
int quota_count_finish(struct quota_count *count, size_t block_max);

// The first of the owners that have an inode; `by_key.next` leads to the others.
const struct quota_counted *quota_count_owners(const struct quota_count *count);
// NULL: it has no inode.
const struct quota_counted *quota_count_find(const struct quota_count *count,
                                             struct quota_owner owner);
