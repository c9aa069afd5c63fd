// SPDX-License-Identifier: Apache-2.0
// Recording a first write when the volume has no block for the extent map (rule 86). A write into
// the middle of an unwritten extent makes three items of one. With zeros written around it, it
// takes fewer for the same number of blocks, or none:
//
//   the extent        [······················WW······················]   WW: written
//   ZERO_FILL_BLOCKS  [··············][000000WW000000][··············]   may use a margin
//   ZERO_FILL_WHOLE   [0000000000000000000000WW0000000000000000000000]   needs no node
#pragma once

#include <stdint.h>

struct inode;
struct open_inode;

enum { ZERO_FILL_BLOCKS = 4096 }; // 16 MiB
#define ZERO_FILL_WHOLE UINT64_MAX

// Widens the first of the file's written ranges to at least `block_count` blocks of its unwritten
// extent, as far as that lies inside the file. `*end_block` is the block behind them. With
// ZERO_FILL_WHOLE, the extent loses what lies behind the file's end. Ends the first writes of I/O
// threads. LOCK_INODE is held EXCLUSIVE or on its way out, and no copy is pending. 0, or an error
// of the map or the LUN. Waits.
int zero_fill_widen(struct open_inode *open, struct inode *inode, uint64_t block_count,
                    uint64_t *end_block);
