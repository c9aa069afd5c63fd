// SPDX-License-Identifier: Apache-2.0
// Puts pending copies (rule 69) into the map, in the place of the shared blocks.
#pragma once

#include "fs/data/pending_copies.h"

// LOCK_INODE is held EXCLUSIVE, and no copy is in flight. May be repeated after an error. Waits.
int pending_exchange_run(struct inode *inode, const struct pending_copies *copies);
