// SPDX-License-Identifier: Apache-2.0
// The answers that a loaded inode gives, with what is newer in this node's memory.
#pragma once

#include <sys/types.h>

#include "fs/locks/glimpse/glimpse.h"

struct attributes;
struct inode;

// What stat(2) shows. Does not wait.
void operation_fill_attributes(const struct inode *inode, struct attributes *out);

// As look_at, for every kind but LOOK_USAGE. Waits only to read nodes of the inode's tree.
ssize_t look_inode_answer(struct inode *inode, const struct glimpse_question *question,
                          struct glimpse_answer *answer);
