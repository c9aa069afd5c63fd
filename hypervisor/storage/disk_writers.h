// SPDX-License-Identifier: Apache-2.0
// Finds other programs, such as QEMU, that write to a VM's disks.
#pragma once

#include <stdbool.h>

struct vm;

// The first disk in the VM's directory on which a program on any node holds QEMU's write lock, or
// NULL. A disk that cannot be opened counts as unused.
const char *disk_find_written(const struct vm *vm);
bool disk_is_written(const char *path);
