// SPDX-License-Identifier: Apache-2.0
// Which owners have files that are open for writing on this node. The node keeps shares for them
// and renews those in the background, so that a write does not wait for a bucket (rule 137).
// Nothing here waits.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format_quota.h"

struct quota;

// Part of an open inode; all zero at first.
struct quota_writer {
    unsigned handle_count; // that can write
    bool has_owners;
    uint32_t ids[QUOTA_KIND_COUNT];
};

void quota_writer_add_handle(struct quota *quota, struct quota_writer *writer);
void quota_writer_remove_handle(struct quota *quota, struct quota_writer *writer);
// The file's owners, as its inode has them now.
void quota_writer_set_owners(struct quota *quota, struct quota_writer *writer, uint32_t uid,
                             uint32_t gid, uint32_t project);
