// SPDX-License-Identifier: Apache-2.0
// The look at an object that may be large, for which no guest must wait (rule 46). Taking its lock
// puts all of it in place. The lock is let go after a few blocks, and the rest is read without it,
// so a node may be newer than its parent, or freed and used for anything. What seems wrong then is
// only a suspicion, and is reported if one of these confirms it:
//
//   probe          the one path to the suspected node is read under the lock
//   second walk    all is read again, and is unchanged after the lock was taken once more
//
// So a damaged node is found in a file however busy it is, and a wrong sum only if its map rests.
// Neither trusts the summaries of shared subtrees, whose nodes may have been reused.
#pragma once

#include "fs/check/scrub/read_set.h"
#include "fs/check/scrub/scrub.h"
#include "fs/format/format_decode.h"

enum { SCRUB_SUSPECTS_MAX = 256 };

// From one taking of a lock to the next.
struct scrub_reading {
    struct read_set *blocks; // gets what is read; NULL: nothing does
    uint64_t block_count;
    bool is_held, may_let_go, has_let_go;
    bool has_failed; // without the lock: the block may not have been written yet
};

struct scrub_look {
    struct scrub_object object;
    void (*walk)(struct scrub *scrub, const struct scrub_look *look);
    // Holds the object if it still exists: 1, 0 or an error. NULL: it always does.
    int (*take_again)(struct scrub *scrub, const struct scrub_look *look);
    void *context;
    struct read_set *blocks; // gets its blocks, and the caller looks for changes; or NULL
    bool stays_held;

    // Afterwards:
    bool was_held;    // for all of the first walk
    bool is_doubtful; // the first walk may have seen a state that never was
};

// Sets the hooks of the scrub's check.
void scrub_look_init(struct scrub *scrub);
// Something was found at the position of the walk.
void scrub_look_suspect(struct scrub *scrub);
// Reports what is wrong with the object. As scrub_run.
int scrub_look_at(struct scrub *scrub, struct scrub_look *look);
// 1 if the object is as `blocks` has it, 0 if not, or an error. Waits.
int scrub_look_is_unchanged(struct scrub *scrub, struct scrub_object object,
                            const struct read_set *blocks);
