// SPDX-License-Identifier: Apache-2.0
// Attributes of block devices in sysfs. `name` may have slashes.
#pragma once

#include <limits.h>
#include <stddef.h>
#include <sys/types.h>

// A path that does not fit is cut, and then does not exist.
void sysfs_join(char path[PATH_MAX], const char *directory, const char *name);
// The directory of a block device, below the root `sys`. It may not exist.
void sysfs_block_directory(char path[PATH_MAX], const char *sys, dev_t device);
bool sysfs_has(const char *directory, const char *name);
// The first line, without its end. False, with an empty `line`, if it is missing.
bool sysfs_read(const char *directory, const char *name, char *line, size_t size);
// `otherwise` if it is missing; -1 for "off".
long sysfs_read_number(const char *directory, const char *name, long otherwise);
// The number of the block device; 0 if it is missing.
dev_t sysfs_read_device(const char *directory);
