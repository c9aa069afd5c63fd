// SPDX-License-Identifier: Apache-2.0
// Finds other programs, such as QEMU, that write to a VM's disks.
#pragma once

#include <stdbool.h>

struct vm;

// The first disk in the VM's directory on which a program on any node holds QEMU's write lock, or
// NULL. A disk that cannot be opened counts as unused.
const char *disk_find_written(const struct vm *vm);
bool disk_is_written(const char *path);

// A disk is not deleted while it is being attached (rule 100). Both return a descriptor that holds
// a lock, or -errno.
//
// Keeps writers and exports away too. -EAGAIN: the disk has one, or is being attached.
int disk_lock_to_delete(const char *path);
// Waits for a deletion.
int disk_lock_to_attach(const char *path);
