// SPDX-License-Identifier: Apache-2.0
// A file without a name that has space until the superblock says whose it is: that of added slots
// (fs/admin/volume_slots.h), or of an indirect LUN (fs/admin/lun_room.h). So nothing is lost if a
// node dies in between. When the file ends, the allocator leaves out what is theirs by then.
//
// It is root's, and known by its mode. Who takes another file for one reads a block in vain.
#pragma once

#include <sys/stat.h>

#include "fs/allocator/allocator.h"

struct inode;

enum { ROOM_FILE_MODE = S_ISVTX };

// Gives the file one more run at `file_block`, as allocator_allocate_wish. 0, -ENOSPC, other
// errors. Holds no lock. Waits.
int room_file_take(struct volume *volume, uint64_t number, uint64_t file_block,
                   const struct allocator_wish *wish, struct block_run *run);

// Before any inode is freed, with LOCK_INODE EXCLUSIVE. 0: it may be, and this node knows what to
// leave out; -EBUSY: the data of a LUN is on its way into it (rule 45); other errors. Waits.
int room_file_may_end(struct inode *inode);
