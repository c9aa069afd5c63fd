// SPDX-License-Identifier: Apache-2.0
// Reading an inode's metadata without disturbing its user (rule 140). The node that writes the file
// or cannot reach the LUN is asked (fs/locks/glimpse/glimpse.h). Only if none answers is the
// inode's lock taken. One function reads the inode in both cases, so the results are the same.
//
// From a coroutine that holds no lock. All functions may wait, and can be interrupted.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/locks/glimpse/glimpse.h"
#include "fs/looks/look_wire.h"

struct file_usage;
struct volume;

// The length of the answer (fs/looks/look_wire.h), or an error: -ESTALE if the inode is gone,
// -ENOTDIR, -EINVAL for a file of another type, -EAGAIN for content that is not in the inode,
// -EFBIG for more of it than `room`, and those of xattr_get and directory_lookup.
ssize_t look_at(struct volume *volume, const struct glimpse_question *question, void *bytes,
                size_t room);
int look_at_status(struct volume *volume, uint64_t inode, struct look_status *status);
// The same without the fallback: GLIMPSE_DECLINED if no other node answers.
int look_at_status_elsewhere(struct volume *volume, uint64_t inode, struct look_status *status);
// As operation_get_usage.
int look_at_usage(struct volume *volume, uint64_t inode, bool (*must_give_up)(void *context),
                  void *context, struct file_usage *usage);

// Answers the questions of other nodes.
glimpse_server look_serve;
