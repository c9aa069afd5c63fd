// SPDX-License-Identifier: Apache-2.0
// Acknowledged changes that were given up, and that no sync has reported yet (rule 152). The writer
// may have closed its file, and the worker may be another one, when the sync comes.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { LOST_FILES_MAX = 4096 }; // then the oldest is reported only by a sync of the volume

// All zero: none.
struct lost_writes {
    uint32_t is_unreported; // to a sync of the volume
    uint32_t count;         // of files ever; each has the place `count` % LOST_FILES_MAX
    struct lost_file {
        uint64_t inode, generation; // inode 0: it is reported
    } files[LOST_FILES_MAX];
};

// `inode` 0: no file that exists.
void lost_writes_add(struct lost_writes *losses, uint64_t inode, uint64_t generation);
// Each is true once after a loss.
bool lost_writes_take_file(struct lost_writes *losses, uint64_t inode, uint64_t generation);
bool lost_writes_take_any(struct lost_writes *losses);
