// SPDX-License-Identifier: Apache-2.0
// The names and attributes of a directory tree, in memory, from which tree_clone.c builds its copy.
// The caller holds LOCK_INODE of each inode that it passes.
#pragma once

#include <time.h>

#include "fs/operations/tree/tree_clone.h"

struct inode;

struct tree_inode {
    uint64_t number, generation;
};

struct tree_entry {
    struct tree_inode source, copy;
    uint32_t parent; // index of an earlier entry
    uint32_t first;  // the entry that gets the copy; a later name of that inode is a link to it
    uint32_t mode;   // only the type, until tree_record_describe
    uint32_t uid, gid;
    uint64_t rdev;
    struct timespec accessed, modified;
    size_t name, target;       // offsets in `bytes`, terminated; `target` is a symbolic link's
    size_t xattrs, xattrs_end; // there too; see tree_record_next_xattr
};

struct tree_record {
    const struct tree_clone_request *request;
    struct tree_entry *entries; // the top directory is the first
    size_t count, capacity;
    char *bytes;
    size_t used_bytes, capacity_bytes;
    size_t last_xattrs, last_xattrs_end; // which the next entry shares if it has the same
    uint64_t charged_bytes;              // to the request's budget
};

struct tree_xattr {
    const char *name;
    const void *value;
    size_t size;
};

// Empties it but for the top directory.
void tree_record_begin(struct tree_record *record, struct tree_inode top);
void tree_record_deinit(struct tree_record *record);

// Appends the entries of the directory at `index`. 0; -ENOMEM beyond the budget; an error of the
// directory. Waits.
int tree_record_list(struct tree_record *record, size_t index, struct inode *directory);
// Stores the attributes, the extended attributes and a link's target. As tree_record_list.
int tree_record_describe(struct tree_record *record, size_t index, struct inode *inode);
// The extended attribute at `*offset`, which moves on to the next one.
struct tree_xattr tree_record_next_xattr(const struct tree_record *record, size_t *offset);
