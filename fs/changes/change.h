// SPDX-License-Identifier: Apache-2.0
// Changes of names and attributes that outlive the worker without a commit (rule 155).
#pragma once

#include "fs/data/intent_log.h"

struct open_file;
struct volume;

struct change_result {
    struct attributes attributes; // of the inode that was created, linked or set
    int open_flags;               // given: of a file to be created and opened, else -1
    struct open_file *file;
};

// Runs the operation of the change's kind, which is not a write, and returns its result. If the
// volume has a log, a change that has succeeded is in it or is committed. Waits.
int change_run(struct volume *volume, const struct change_request *change,
               struct change_result *result);
// The operation alone.
int change_apply(struct volume *volume, const struct change_request *change,
                 struct change_result *result);

// change_run for these two operations.
int change_set_attributes(struct volume *volume, uint64_t inode, const struct attributes *wanted,
                          unsigned fields, struct attributes *out);
int change_remove_xattr(struct volume *volume, uint64_t inode, const char *name);
