// SPDX-License-Identifier: Apache-2.0
// Sets incompatible features on a mounted volume, where nodes of an older release may be using it
// (rules 88 and 95).
//
// Each function returns 0 if the superblock durably has the feature, and no node that does not know
// it has the volume mounted or can mount it from now on; -EBUSY if such a node has a slot (logged
// once); or an error of the LUN. All of them wait.
#pragma once

struct volume;

// When a full group first needs a node for its reference tree (rule 87). Also -EBUSY if another
// change of the volume is in the way. The caller is inside an operation that changes something, and
// may hold any lock but a group's.
int volume_allow_borrowing(struct volume *volume);

// Before a file gets a map tree. -EOPNOTSUPP: the volume has neither the feature nor
// FEATURE_COMPAT_SHARED_MAPS_ALLOWED. After one success it costs nothing; until then each call
// reads the superblock. The caller holds no lock.
int volume_allow_shared_maps(struct volume *volume);

// The administrator's step: the same on any volume.
int volume_enable_shared_maps(struct volume *volume);
