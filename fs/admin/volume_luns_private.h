// SPDX-License-Identifier: Apache-2.0
// What volume_luns.c and volume_luns_change.c share, and nobody else.
#pragma once

#include "base/runtime/environment.h"
#include "fs/admin/volume_luns.h"

struct volume_luns {
    struct environment_timer timer; // first
    struct volume *volume;
    uint64_t told_id; // a LUN of which the log has said that it cannot be had
    bool is_closing;  // adds and exchanges no more
    bool is_stopped;
    bool must_look;                 // the superblock is to be read again
    bool is_working;                // LUNs are added or dropped
    bool is_adding;                 // volume_luns_add is under way
    struct volume_luns_status last; // of volume_luns_add_start
    struct wait_queue idle;
};

// Opens LUN `number` of `geometry`, from 1, behind those that are open. 0 or an error with a
// sentence in `why`. A new one that is too small for a move stays open, with -ENOSPC. Waits.
int volume_luns_open_one(struct volume *volume, const struct geometry *geometry, bool is_new,
                         struct text *why);
// Has those open that `geometry` names, and `wanted` of them at least. As volume_luns_open_one.
int volume_luns_follow(struct volume *volume, const struct geometry *geometry, uint32_t wanted,
                       struct text *why);
// luns->is_working is over.
void volume_luns_finish(struct volume_luns *luns);
