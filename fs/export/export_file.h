// SPDX-License-Identifier: Apache-2.0
// Files of the volume as the image library wants them (vhd/file.h): an exported image, and the
// parents that it names. All on the core's thread, in coroutines.
//
// Programs of the mount, on any node, keep off by the bytes that QEMU and lunvhd lock
// (vhd/host/file_locks.h): nobody changes a parent under its child.
#pragma once

#include "vhd/host/chain.h"

struct export_parents;
struct io_buffers;
struct open_file;
struct range_locks;
struct volume;

struct export_opener {
    struct vhd_opener opener; // first: opens parents, for reading alone
    struct volume *volume;
    struct range_locks *range_locks; // NULL: there is nobody else
    struct io_buffers *buffers;
    const struct export_parents *known; // these are opened, whatever the paths say; may be NULL
    struct export_parents *found;       // notes which were opened; may be NULL
};

struct export_opened {
    struct open_file *file; // stays the caller's, and outlives the image
    uint64_t inode;
    uint64_t folder; // the directory where the paths to parents begin; 0: they are not looked for
    const char *name;
    bool is_writable;
};

void export_opener_init(struct export_opener *opener, struct volume *volume,
                        struct range_locks *range_locks, struct io_buffers *buffers);
// 0 with *file, which does not outlive the opener; -ETXTBSY: another program uses it.
int export_file_new(struct export_opener *opener, const struct export_opened *opened,
                    struct vhd_file **file);

// -ETXTBSY if a program on any node has QEMU's write lock on the file; 0; another error. `locks`
// may be NULL. Waits.
int export_file_test_writers(struct volume *volume, struct range_locks *locks, uint64_t inode);
