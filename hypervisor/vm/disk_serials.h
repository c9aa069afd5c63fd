// SPDX-License-Identifier: Apache-2.0
// The serial numbers of a VM's disks. An export's default serial number is made from the file's
// inode, which a revert, a restore and a storage migration replace. So the first one is recorded:
//
//   DIRECTORY/serials.json    {"disk0.raw": "2031.1", "/vm/images/data.vhdx": "8241.3"}
//
// The keys are the names of vm.json. The file is part of every snapshot and backup, and a lunvm
// that does not know it still loads the VM. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

enum { DISK_SERIAL_BYTES = 21 }; // virtio-blk has 20

// The recorded number of the disk with this path; "": none, so the export's default applies.
bool disk_serials_find(const struct vm *vm, const char *disk, char serial[DISK_SERIAL_BYTES],
                       struct text *why);
// The record, completed with the present numbers of the disks that it lacks; the caller's, or NULL.
struct json_object *disk_serials_collect(const struct vm *vm, struct text *why);
// Saves that, unless the record was complete.
bool disk_serials_record(const struct vm *vm, struct text *why);
// Adds the entries of a collection that the record lacks.
bool disk_serials_merge(const struct vm *vm, struct json_object *collected, struct text *why);
// `target` is about to replace the disk `source`.
bool disk_serials_inherit(const struct vm *vm, const char *source, const char *target,
                          struct text *why);
// A new disk has got the name of an earlier one.
void disk_serials_forget(const struct vm *vm, const char *disk);
