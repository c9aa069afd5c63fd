// SPDX-License-Identifier: Apache-2.0
// Pays the debts of files and returns their past blocks, in the background. Both change counts all
// over the volume, so the inode's lock is held for one transaction at a time, and the groups' locks
// and reference counts for the next one are fetched in between.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct open_inode;
struct past_blocks;
struct volume;

struct past_blocks *past_blocks_new(struct volume *volume);
// Finishes the work. What is left after 10 s stays with its files, as after a crash. Waits.
void past_blocks_stop(struct past_blocks *past);
void past_blocks_free(struct past_blocks *past);

// Begins with the inode now. The work ends when it is done, at an error, or when another node
// takes an inode that this one has not made debts for. Does not wait.
void past_blocks_start(struct volume *volume, uint64_t number);
// The inode is getting a debt or past blocks. An open one gathers them for some seconds.
void past_blocks_note(struct volume *volume, uint64_t number);

// For a caller that holds LOCK_INODE EXCLUSIVE: does a bounded amount now, and leaves the rest to
// the background. `open` may be NULL. 0 or an error. Waits.
int past_blocks_return(struct open_inode *open, struct inode *inode);
// For a caller that holds no lock: does all of it, or so many slices. 0 or an error. Waits.
int past_blocks_return_unlocked(struct volume *volume, uint64_t number, uint64_t slices_max);
// Whether the inode has spare or past blocks, or debts: 1, 0 or an error. LOCK_INODE is held.
// Waits.
int past_blocks_or_spare_exist(struct inode *inode);
