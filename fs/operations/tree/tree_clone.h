// SPDX-License-Identifier: Apache-2.0
// A copy of a directory tree whose names, attributes and contents are all of one instant, while
// every node continues to change the tree (rule 160). It checks no permission of the caller.
#pragma once

#include "fs/operations/clone_group.h"

struct tree_clone_request {
    uint64_t from, to; // directories; nothing else uses `to`
    // No name is left out, hard links are kept, and `to` gets the attributes of `from`.
    bool is_verbatim;
    // Cloned at the same instant. Their targets are all that `to` holds.
    const struct clone_pair *extras;
    size_t extra_count;
    uint64_t *used_bytes; // of memory, by all such requests of the mount
    uint64_t memory_bytes_max;
};

// 0; -EAGAIN: `to` has other entries, or no instant was found; -ENOMEM beyond `memory_bytes_max`;
// -EINTR if the request is cut short; -EEXIST if an extra has a name of the tree; -EMLINK, unless
// verbatim, for a hard link to a file that its directory's owner may not read; as
// operation_clone_group. After an error `to` holds remains, which the caller removes. Waits.
int operation_clone_tree(struct volume *volume, const struct tree_clone_request *request);
