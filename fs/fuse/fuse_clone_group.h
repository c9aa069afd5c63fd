// SPDX-License-Identifier: Apache-2.0
// The files that a program has named for clones of one moment (fs/protocol/clone_request.h). A
// group keeps its files open, so the program needs no descriptor for each, and a file that is
// removed meanwhile is still cloned. For the metadata thread only.
#pragma once

#include "fs/operations/tree/tree_clone.h"

struct fuse_clone_group;
struct fuse_server;

// Creates `*group` if it is NULL. Both files of the pair are open on this node. 0; -E2BIG, -ENFILE
// at the limits; the volume's failure. Does not wait.
int fuse_clone_group_add(struct fuse_server *server, struct fuse_clone_group **group,
                         const struct clone_pair *pair);
// Gives the newest pair its credit. 0; -EINVAL if `to` is not its target. Does not wait.
int fuse_clone_group_credit(struct fuse_clone_group *group, uint64_t to,
                            struct clone_credit credit);
// Makes the clones; as operation_clone_group. Waits.
int fuse_clone_group_run(struct fuse_server *server, const struct fuse_clone_group *group);
// The same at the moment at which a tree is cloned; as operation_clone_tree. `group` may be NULL.
int fuse_clone_group_run_with_tree(struct fuse_server *server, const struct fuse_clone_group *group,
                                   struct tree_clone_request tree);
// Closes the files. NULL is allowed. Waits.
void fuse_clone_group_free(struct fuse_server *server, struct fuse_clone_group *group);
