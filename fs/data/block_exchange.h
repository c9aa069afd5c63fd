// SPDX-License-Identifier: Apache-2.0
// Other blocks for a part of a file: what stands there has been copied to spare blocks, which take
// the place of the old ones in one transaction that waits for the copy (rule 5). The old ones are
// the inode's past blocks from then on (FORMAT_FILE_PAST_BLOCK), until no lane reads them.
#pragma once

#include "fs/structures/extent_map.h"

struct block_exchange {
    struct inode *inode;
    const struct extent *old; // parts of extents that follow each other in the file, in order
    unsigned count;
    struct extent spare; // as many blocks, among the spare ones
    bool is_owed;        // the write was acknowledged: the map's reserve may be used
    bool is_written;     // all new blocks, also in the place of unwritten ones
};

// Without `is_written` the new blocks are written or not as the old ones were, and written in the
// place of a hole. LOCK_INODE is held EXCLUSIVE, and nobody writes to the old blocks. 0;
// -ERROR_JOURNAL_FULL if these are too many parts; or another error, with nothing changed. Waits.
int block_exchange_run(const struct block_exchange *exchange);
// Several of one inode in one transaction, which saves most of their cost. All are owed, or none.
int block_exchange_run_all(const struct block_exchange *exchanges, unsigned count);
