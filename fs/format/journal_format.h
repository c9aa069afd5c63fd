// SPDX-License-Identifier: Apache-2.0
// What the journal must know of this format's blocks: struct journal_callbacks over
// fs/format/format.h. Used by the daemon, mkfs and fsck alike.
#pragma once

#include <stdint.h>

#include "journal/journal.h"

// The context of the callbacks: alive as long as the journal.
struct journal_format_context {
    uint8_t format_id[16];
    void *user; // of those below, which may be NULL
    void (*failed)(void *user, int error);
    void (*progress)(void *user, uint64_t done, uint64_t total);
    void (*written)(void *user, uint64_t address);
    // For a commit, with the block's format_block_stamp.
    void (*sealed_inode)(void *user, uint64_t number, uint64_t old_stamp, uint64_t new_stamp);
};

extern const struct journal_callbacks journal_format_callbacks;
