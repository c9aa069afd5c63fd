// SPDX-License-Identifier: Apache-2.0
// The metadata thread's side of first writes by I/O threads (fs/lanes/first_writes.h, rule 68):
// which blocks of an open file are offered, and when the offers end. Only a file with write-intent
// records has any.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/lanes/first_writes.h"

struct inode;
struct open_inode;

// The file's state for this, made at the first call.
struct first_writes *write_offers_of(struct open_inode *open);

// Offers the unwritten blocks around [first_block, end_block), unless a commit is outstanding on
// which the file's ownership of them may depend. LOCK_INODE is held EXCLUSIVE. 0 or an error of
// reading the map. Waits.
int write_offers_make(struct open_inode *open, struct inode *inode, uint64_t first_block,
                      uint64_t end_block);
// Before the metadata thread writes [first_block, end_block): no I/O thread does a first write
// there afterwards, and those that did are in `open->written`. The caller holds LOCK_INODE
// EXCLUSIVE and the block range. Waits.
void write_offers_take_back(struct open_inode *open, uint64_t first_block, uint64_t end_block);
// No first write of an I/O thread is acknowledged after it, until the next offer.
void write_offers_end(struct open_inode *open);
bool write_offers_exist(const struct open_inode *open);

// Whether I/O threads have done first writes that are not in `open->written` yet.
bool write_offers_have_results(const struct open_inode *open);
// Puts them there. LOCK_INODE is held, so that no flush is under way.
void write_offers_collect(struct open_inode *open);
// The same. Returns how many write-intent records there were at that moment.
struct receipt_counts write_offers_collect_counting(struct open_inode *open);
