// SPDX-License-Identifier: Apache-2.0
// One state as frames: every entry, in byte order of the names, and the data that differ from the
// base. The receiver builds a new tree beside the base, whose files it clones.
//
// Claims of Kubernetes are verbatim: no name or symbolic link has a meaning, and each further name
// of a file is an entry whose member "link" has the number of the first.
#pragma once

#include "fs/replicate/replicated.h"
#include "fs/replicate/wire.h"

enum { TREE_STREAM_DEPTH_MAX = 256 };

// All before this point has arrived. Entries count from 1, the top directory; 0 is the start.
struct tree_position {
    uint64_t entry, offset;
};

struct tree_sender {
    const struct replicated *replicated;
    struct wire *wire;
    bool compares; // there is no base: files are compared with the receiver's seed by digests
    struct tree_position resume;
    uint64_t read_bytes;
    // Private.
    uint64_t entry;
    struct origins *origins;
    struct json_object *firsts; // by inode number; NULL unless the state is verbatim
};

// `base` is not open if there is none. False with the reason in `wire->why`.
bool tree_send(struct tree_sender *sender, const struct tool_directory *state,
               const struct tool_directory *base);

struct tree_receiver {
    struct wire *wire;
    bool is_confined; // trusted.* attributes and the set-ID bits of files are dropped
    bool is_verbatim;
    struct tree_position resume;
    struct tree_position position; // what has been applied; durable after tree_receiver_flush
    // Private.
    uint64_t entry;
    uint64_t counted_from; // the entry after which the limit on their number applies
    int file, base, staging;
    bool has_origin; // of the file that is arriving
};

// Builds the entry `name` of `parent`, which only root can enter. Trusts nothing in the stream, and
// changes nothing outside that entry and REPLICATED_LINKS. The caller flushes afterwards, also
// after a failure.
bool tree_receive(struct tree_receiver *receiver, const struct tool_directory *parent,
                  const char *name, const struct tool_directory *base);
// Flushes the file that is being written. False with errno.
bool tree_receiver_flush(const struct tree_receiver *receiver);
// Closes it.
void tree_receiver_deinit(struct tree_receiver *receiver);
