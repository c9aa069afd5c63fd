// SPDX-License-Identifier: Apache-2.0
// The files by which a folder shows that a VMware VM runs. docs/reference/import.md lists them.
// `folder` is a descriptor, and `path` its name for messages. What returns false has put one
// sentence into `why`, with CODE_FILE_IN_USE unless the folder cannot be read.
#pragma once

#include <stdbool.h>

struct paths;
struct text;

struct vmware_user {
    const char *vmx;           // the last name of its .vmx file; NULL: it has none in the folder
    bool is_shut_down;         // by that file
    const struct paths *disks; // the last name of any file of each
};

bool vmware_locks_verify_vm(int folder, const char *path, const struct vmware_user *vm,
                            struct text *why);
// For the file `name` of a disk alone, and each VM in the folder that may use it.
bool vmware_locks_verify_disk(int folder, const char *path, const char *name, struct text *why);
