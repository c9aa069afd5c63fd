// SPDX-License-Identifier: Apache-2.0
// Pays the debts of files and returns their past blocks, in the background. Both change counts all
// over the volume, so the inode's lock is held for one transaction at a time, and the groups' locks
// and reference counts for the next one are fetched in between.
//
// A file that has such work is on an orphan list (fs/structures/orphan_mark.h), and the node of
// that list sees the work to its end (rule 135). The same workers end truncations that were
// interrupted.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct open_inode;
struct past_blocks;
struct volume;

struct past_blocks *past_blocks_new(struct volume *volume);
// Does a few more slices. The rest stays on the orphan list. Waits.
void past_blocks_stop(struct past_blocks *past);
void past_blocks_free(struct past_blocks *past);

// Begins with the inode now, if its lock is here. The work pauses for some seconds at an error, and
// when another node takes an inode that this one is not writing. Does not wait.
void past_blocks_start(struct volume *volume, uint64_t number);
// The same for one that has a mark, wherever its lock is.
void past_blocks_resume(struct volume *volume, uint64_t number, uint64_t generation);
// The inode is getting a debt or past blocks. An open one gathers them for some seconds.
void past_blocks_note(struct volume *volume, uint64_t number);
// Gives the inode its mark if it has debts or past blocks. If that would wait for the list, a
// worker does it. LOCK_INODE is held EXCLUSIVE, outside of a transaction. Waits.
void past_blocks_record(struct inode *inode);
// The same, but only if the open inode was noted, and free of cost otherwise.
void past_blocks_record_noted(struct inode *inode);

// For a caller that holds LOCK_INODE EXCLUSIVE: does a bounded amount now, and leaves the rest to
// the background. `open` may be NULL. 0 or an error. Waits.
int past_blocks_return(struct open_inode *open, struct inode *inode);
// For a caller that holds no lock: does all of it, or so many slices. 0 or an error. Waits.
int past_blocks_return_unlocked(struct volume *volume, uint64_t number, uint64_t slices_max);
// Whether the inode has spare or past blocks, or debts: 1, 0 or an error. LOCK_INODE is held.
// Waits.
int past_blocks_or_spare_exist(struct inode *inode);
