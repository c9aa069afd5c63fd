// SPDX-License-Identifier: Apache-2.0
// Sets FEATURE_INCOMPAT_BORROWING on a mounted volume, when a full group first needs a node for its
// reference tree (rules 87 and 88).
#pragma once

struct volume;

// 0: the superblock has the feature, and no node of an older release has the volume mounted or can
// mount it from now on. -EBUSY: such a node has a slot (logged), or another change of the volume
// is in the way; errors of the LUN. The caller is inside an operation that changes something, and
// may hold any lock but a group's. Waits.
int volume_allow_borrowing(struct volume *volume);
