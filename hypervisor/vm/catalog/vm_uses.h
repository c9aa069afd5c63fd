// SPDX-License-Identifier: Apache-2.0
// Which VMs use which files. Whatever overwrites, moves or deletes a file asks here first (rule
// 75).
//
// A VM uses its description, disks, boot files and CD, and every parent of a differencing disk,
// whether it runs or not, and the files of its pending changes. A VM whose description cannot be
// loaded uses only that.
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct stat;
struct text;
struct vm;

enum vm_use_kind {
    VM_USE_DESCRIPTION,
    VM_USE_DISK,
    VM_USE_PARENT,
    VM_USE_BOOT_FILE,
    VM_USE_CD,
};
const char *vm_use_kind_name(enum vm_use_kind kind);

// The strings last only as long as the call that gets them.
struct vm_use {
    const char *vm; // its directory
    const char *file;
    enum vm_use_kind kind;
    bool is_pending;       // from the next boot on
    int parents_error;     // -errno: this disk could not be read, and may have parents that are not
                           // listed
    bool may_have_parents; // this disk is an image that has some, or could not be opened
    const char *below;     // what follows the query's path in the file's; "": it is that file
};

// False ends the search.
typedef bool vm_use_visitor(void *context, const struct vm_use *use);

// The files of one VM; `below` is NULL. False if the visitor has ended it.
bool vm_uses_list(const struct vm *vm, vm_use_visitor *visit, void *context);

// Whether `path` leads to or through the file `wanted`, with or without the links on its way.
// Inodes are compared, because a volume may be mounted in several places.
bool vm_uses_is_on_way(const struct stat *wanted, const char *path);

struct vm_uses_query {
    // A file, or a directory with everything in it. A symbolic link stands for itself. A use counts
    // if the file is reached through it, under whatever name.
    const char *path;
    const struct paths *volumes; // whose VMs are asked; NULL: all that are mounted
    const struct vm *except;     // may be NULL
    // For vm_uses_check_none. NULL: every use counts.
    bool (*counts)(const void *context, const struct vm_use *use);
    const void *context;
};

// False with a sentence in `why`: some VMs may be missing.
bool vm_uses_find(const struct vm_uses_query *query, vm_use_visitor *visit, void *context,
                  struct text *why);
// False with a sentence in `why` if a VM uses it, or if that cannot be told.
bool vm_uses_check_none(const struct vm_uses_query *query, struct text *why);
// No other VM uses a file in this VM's directory, or is in it.
bool vm_uses_check_unshared(const struct vm *vm, struct text *why);
// A parent that is changed no longer fits its children.
bool vm_uses_check_not_parent(const char *disk, struct text *why);
// None of its disks is known to be a parent.
bool vm_uses_check_no_parent(const struct vm *vm, struct text *why);
// The same, and it uses no file in a state of replication or in an annex.
bool vm_uses_check_start(const struct vm *vm, struct text *why);
