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

#include "fs/structures/extent_map.h"

struct open_inode;

// A shared run, as file_map_lookup found it: if its first blocks certainly have no other owner any
// more, they become the file's own and `run` becomes these. `open` may be NULL. 0 or an error.
int copy_on_write_claim(struct inode *inode, struct open_inode *open, struct extent *run);

struct copy_patch {
    uint64_t offset; // in a shared extent
    uint64_t length;
    const uint8_t *data; // NULL: zeros
};
// Puts the patch into the file, or as much of it as goes at once: `*end` is the offset behind. What
// stands behind `size`, the file's, becomes zeros. `open` may be NULL. 0; -ENOSPC and other errors
// with nothing done.
int copy_on_write(struct inode *inode, struct open_inode *open, const struct copy_patch *patch,
                  uint64_t size, uint64_t *end);

// Past blocks go back to their groups if this node has the right to the inode anyway: many times
// some, LOCK_INODE is taken for each. An error leaves them where they are.
void copy_on_write_return_past(struct open_inode *open);
// Spare and past blocks go back while lanes go on. `open` may be NULL. 0 or an error.
int copy_on_write_return_all(struct open_inode *open, struct inode *inode);
// Spare and past blocks go back; lanes are drained. `open` may be NULL. 0 or an error.
int copy_on_write_end(struct open_inode *open, struct inode *inode);
