// SPDX-License-Identifier: Apache-2.0
// Where a block device stands in the host's storage stack, from sysfs and udev's database. `name`
// is the kernel's name, as in /proc/partitions. No function here does I/O on the device.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/text.h"

enum { LUN_NAME_BYTES = 128 };

// False if sysfs does not know the device.
bool lun_stack_name(dev_t device, char name[LUN_NAME_BYTES]);
// The path that an administrator knows: DIRECTORY/mapper/NAME if that exists, else DIRECTORY/name.
void lun_stack_path(const char *directory, const char *name, char path[PATH_MAX]);
// The number of the block device at `path`; 0 for anything else. Only a path in /dev is looked at.
dev_t lun_stack_number(const char *path);
// The present path of a device that was opened as `known`, which a map loses when it is renamed.
// Stays `known` if `device` is 0 or gone, or if it is a disk whose name leads to another now: such
// a disk has returned under a new number.
void lun_stack_follow(dev_t device, const char *known, char path[PATH_MAX]);
// Whether the device is not to be used itself: it, or the disk that it is a partition of, is part
// of another device such as a multipath map, or multipath-tools have claimed it for a map to come.
// `why`, unless NULL, gets a phrase: "it is a path of the multipath map /dev/mapper/lun0".
bool lun_stack_is_covered(const char *name, struct text *why);
// Whether it is covered by a multipath map, or claimed for one.
bool lun_stack_is_multipath_path(const char *name);
// Whether udev is running and has not yet finished with this new device.
bool lun_stack_is_unsettled(const char *name);
// Whether a guest decides what the device holds, and a lunfs daemon may be what serves it: it is an
// export's device, a loop device on a file of a mounted volume, or built on one of those. Every
// search of the host's devices asks this.
bool lun_stack_is_guest_disk(const char *name);
// Adds what tells the LUN at `path` from a copy of it, alike on all hosts: its WWID or serial
// number with the UUID of a logical volume, or the number of a file's inode. Nothing without any.
void lun_stack_identify(const char *path, struct text *identity);
void lun_stack_identify_open(int descriptor, struct text *identity);
// Whether both devices are known to be paths to the same storage.
bool lun_stack_is_same_lun(const char *name, const char *other);
