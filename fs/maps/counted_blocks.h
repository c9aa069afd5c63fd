// SPDX-License-Identifier: Apache-2.0
// The blocks whose reference counts the next step of some long work will need. Their groups' locks
// and tree nodes can be fetched while the inode is not locked.
#pragma once

#include <stdint.h>

enum { COUNTED_BLOCKS_MAX = 32 };

struct counted_blocks {
    uint64_t all[COUNTED_BLOCKS_MAX];
    unsigned count;
};
