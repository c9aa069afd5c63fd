// SPDX-License-Identifier: Apache-2.0
// Calls of fallocate(2) that need no transaction, and so no commit before their answer (rule 153).
// qcow2 zeroes each new cluster in this way before it writes there.
//
// They apply to a file with write-intent records that is not an exported disk. LOCK_INODE is held
// EXCLUSIVE, and the file is not inline. Each returns 1 if the call is done, 0 if it takes the
// usual way, or an error. They wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct open_inode;

// Makes bytes [offset, end) allocated zeros, if they are unwritten or continue the file's end.
int recorded_space_zero(struct open_inode *open, struct inode *inode, uint64_t offset, uint64_t end,
                        bool keeps_size);
// Punches them, if they are a hole already.
int recorded_space_punch(struct open_inode *open, struct inode *inode, uint64_t offset,
                         uint64_t end);
