// SPDX-License-Identifier: Apache-2.0
// What is left of a directory, FIFO, socket or device node that was removed while a process has it.
// The kernel opens such things without the daemon, so nothing keeps them alive as LOCK_OPEN does a
// file; yet fstat(2) must answer, with no links:
//
//   mkfifo p; exec 3<> p; rm p; cat <&3
//
// So their last attributes are kept for as long as the kernel knows them: from the answer that
// names one until the FORGET of all such answers. Any thread.
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

struct attributes;
struct fuse_remnant;

struct fuse_remains {
    pthread_mutex_t mutex;
    struct fuse_remnant *by_node;
};

void fuse_remains_init(struct fuse_remains *remains);
void fuse_remains_deinit(struct fuse_remains *remains);

// The kernel is about to be told these attributes; `lookups` is 1 if that counts as a lookup of
// `node`, else 0. Regular files and symbolic links are not kept.
void fuse_remains_note(struct fuse_remains *remains, uint64_t node, uint64_t lookups,
                       const struct attributes *attributes);
// The kernel takes so many lookups back.
void fuse_remains_forget(struct fuse_remains *remains, uint64_t node, uint64_t lookups);
// For a node that is gone: false if nothing was kept of it.
bool fuse_remains_find(struct fuse_remains *remains, uint64_t node, struct attributes *out);
