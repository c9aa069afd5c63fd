// SPDX-License-Identifier: Apache-2.0
// Writing where blocks may have other owners (docs/internals/clones.md): what is there is copied to
// blocks of the file's own, changed on the way, in units of 64 KiB.
//
//   spare blocks of the inode ◄── what is there, with what is written in it ── on the device
//   one transaction:  map: new blocks in the place of the old ─ old ones to the inode's past blocks
//   some seconds later, many at once:  past blocks ─► their groups: an owner less, or free
//
// So a write takes no lock of a group in which the parent stands, which another node may hold, and
// waits for no lane. LOCK_INODE is held EXCLUSIVE; all functions wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/allocator/allocator.h"
#include "fs/structures/extent_map.h"

struct data_source;
struct open_inode;
struct volume;

enum { COPY_UNIT_BLOCKS = ALLOCATOR_UNIT_BLOCKS };
enum { COPY_PARTS_MAX = 16 }; // extents that one copy replaces

// How many of the first blocks of a shared run certainly have no other owner. Unless `may_wait`, it
// waits for no other node, no commit and no debt, and so may miss some.
int copy_on_write_count_sole(struct inode *inode, const struct extent *run, bool may_wait,
                             uint64_t *sole);
// A shared run, as file_map_lookup found it: if its first blocks certainly have no other owner any
// more, they become the file's own and `run` becomes these. Once a copy has failed for lack of
// space, it waits for the group's lock to find that out. `open` may be NULL. 0 or an error.
int copy_on_write_claim(struct inode *inode, struct open_inode *open, struct extent *run);

struct copy_patch {
    uint64_t offset; // in a shared extent, or in a gap that is filled
    uint64_t length;
    const uint8_t *data;        // NULL: zeros
    struct data_source *source; // of `data`; may be NULL
    uint64_t ahead_blocks;      // that are copied behind the patch's last unit, if they are shared
    bool fills_gaps;            // holes and unwritten blocks of its first unit, with zeros
};
// Whether a write to `block`, which is shared or a hole, should do that, by copy_on_write. Discards
// and first writes would otherwise split the units of a disk for good. It cannot be a pending copy,
// so few writes are told to. After -ENOSPC, -EDQUOT or -ERROR_JOURNAL_FULL, write without it.
bool copy_on_write_should_fill(struct inode *inode, struct open_inode *open, uint64_t block);
// Puts the patch into the file, or as much of it as goes at once: `*end` is the offset behind. What
// stands behind `size`, the file's, becomes zeros. `open` may be NULL. 0; -ENOSPC and other errors
// with nothing done.
int copy_on_write(struct inode *inode, struct open_inode *open, const struct copy_patch *patch,
                  uint64_t size, uint64_t *end);

// The same in steps, for a file with write-intent records: the data is copied without the lock, and
// the transaction is left to the next flush (rule 69).
struct copy {
    struct inode *inode;
    struct volume *volume;
    const struct copy_patch *patch;
    uint64_t first_block, end_block;     // of the file: what is copied
    struct extent parts[COPY_PARTS_MAX]; // the shared extents there, and the gaps that it fills
    unsigned part_count;
    struct extent spare; // where to; its places are those of spare blocks
    uint8_t *buffer;     // NULL: the patch has all of the data
};
// Chooses the blocks, within the units of the patch, and reserves spare ones. The caller holds the
// block range of these units, which lie wholly inside the file, and has called spare_blocks_cover.
// 0; -ENOSPC and other errors with nothing done.
int copy_on_write_plan(struct inode *inode, struct open_inode *open, const struct copy_patch *patch,
                       struct copy *copy);
// A patch that covers a pending copy can go to other spare blocks, which saves the commit before a
// write in place. That is done once, so that a block in constant use returns to the I/O threads.
// The caller holds the patch's block range. True: `copy` is planned.
bool copy_on_write_plan_again(struct inode *inode, struct open_inode *open,
                              const struct copy_patch *patch, struct copy *copy);
// Copies the data and adds the pending copy. No lock is needed, but the caller has been counted in
// `writes_in_flight` since the plan. `*end` is the offset behind what was written.
int copy_on_write_transfer(struct open_inode *open, struct copy *copy, uint64_t *end);
// Puts all pending copies into the map; none is in flight. May be repeated after an error.
int copy_on_write_map_pending(struct open_inode *open, struct inode *inode);

// Spare and past blocks go back to their groups (fs/files/past_blocks.h). Unless `may_wait`, only
// if the lock is here and not in use. True if there were any.
bool copy_on_write_return_unused(struct open_inode *open, bool may_wait);
// Whether the file has such blocks, and this node may free them. LOCK_INODE is held in any mode.
bool copy_on_write_has_unused(struct open_inode *open, struct inode *inode);
// Spare and past blocks go back while lanes go on. `open` may be NULL. 0 or an error.
int copy_on_write_return_all(struct open_inode *open, struct inode *inode);
// Spare and past blocks go back; lanes are drained. `open` may be NULL. 0 or an error.
int copy_on_write_end(struct open_inode *open, struct inode *inode);
