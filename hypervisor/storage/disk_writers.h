// SPDX-License-Identifier: Apache-2.0
// Finds other programs, such as QEMU, that write to a VM's disks.
#pragma once

#include <stdbool.h>

struct text;

// False with a sentence in `why` if a program on any node holds QEMU's write lock on it, or if that
// cannot be told. A file that is missing, is no regular one, or is a link that no VM may follow has
// no writer.
bool disk_check_unwritten(const char *path, struct text *why);

// A disk is not deleted while it is being attached (rule 100). Both return a descriptor that holds
// a lock, or -errno.
//
// Keeps writers and exports away too. -EAGAIN: the disk has one, or is being attached.
int disk_lock_to_delete(const char *path);
// Waits for a deletion.
int disk_lock_to_attach(const char *path);
