// SPDX-License-Identifier: Apache-2.0
// What is saved of a journal that cannot be replayed, and which files lose changes with it
// (rule 133). The check itself proves which salvaged images are alive: those that it reaches.
#pragma once

#include <stdint.h>

#include "fs/format/format.h"

struct check;
struct salvaged_journal;

// After check->overlay is there. Adds to check->salvaged_journals, check->lost_journals and
// check->outdated_inodes. 0 or the error of a read.
int bad_journal_examine(struct check *check, uint32_t slot);
void bad_journals_free(struct salvaged_journal *journals);

// Metadata points to the block of `expected`, which was read into `buffer`. If a salvaged image is
// newer and is what is expected, it replaces `buffer` and becomes one of the repair's changes.
void bad_journals_offer(struct check *check, const struct block_expectation *expected,
                        void *buffer);
