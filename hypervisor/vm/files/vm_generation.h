// SPDX-License-Identifier: Apache-2.0
// The VM generation ID, by which a guest learns that it has been rolled back or copied. A domain
// controller then resynchronises its databases, so the ID must not change for anything else.
//
// It is stored together with the identity of the file that holds it, and of the first disk:
//
//   DIRECTORY/generation.json   {"id": "...", "file": "VOLUME/INODE.BIRTH",
//                                "disk": "disk0.raw", "disk_file": "INODE.BIRTH"}
//
// A revert, a restore, a clone, a copy and the promotion of a replica all produce other files, so
// the record does not fit any more and the ID is renewed. That also holds if lunfs, cp or a lunvm
// that does not know the file has done it. The disk counts for a snapshot that is older than the
// record, which a revert would leave in place.
#pragma once

#include "hypervisor/vm/vm.h"

// A random one.
void vm_generation_choose(struct hardware *hardware);
// Before a boot, or before a guest continues from a snapshot or as a clone: sets the ID in
// vm->machine.hardware to the recorded one if that is valid, and otherwise to a new one. False with
// one sentence in `why` if that cannot be recorded, or replaces one that could not be read; it is
// then good for this run.
bool vm_generation_settle(struct vm *vm, struct text *why);
// For a guest that continues and has its ID already: checks and changes nothing on the volume.
void vm_generation_recall(struct vm *vm);
// A storage migration has given a disk another file, which is no rollback. Call it while the old
// file still exists, so that an earlier rollback is not forgotten.
void vm_generation_follow_disk(const struct vm *vm);
// `copy`, which need only have been found, is going to replace the VM; that is no rollback.
void vm_generation_carry(const struct vm *vm, const struct vm *copy);
