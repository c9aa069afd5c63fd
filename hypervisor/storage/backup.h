// SPDX-License-Identifier: Apache-2.0
// A snapshot as a stream of sections: all of its files, or what has changed since an earlier one.
//
//   "backup"  which snapshot, a 0, since which one or nothing     a snapshot is "NAME INODE.BIRTH"
//   "file"    its size, 8 bytes, and name; and for it, any number of:
//   "data"    offset, 8 bytes, and what is there        "zeroes"   offset and length, 8 bytes each
//   "end"
//
// Both return false with one sentence in the stream's `why`.
#pragma once

#include "hypervisor/machine/section.h"
#include "hypervisor/vm/vm.h"

// `since`: NULL, for all of it.
bool backup_write(const struct vm *vm, const char *snapshot, const char *since,
                  struct section_stream *to);
// Into `directory`, on any file system: a new one, or for changes the one that has the earlier
// snapshot and has never run. If this is cut off that is no machine until the same backup is
// unpacked again. SIGINT, SIGTERM and SIGHUP remove a new one; changes from a regular file are
// applied to the end in spite of the first such signal.
bool backup_unpack(struct section_stream *from, const char *directory);
