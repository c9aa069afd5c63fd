// SPDX-License-Identifier: Apache-2.0
// Sets incompatible features on a mounted volume, and keeps releases before 0.4.0 off it (rules 88
// and 95). All functions wait.
#pragma once

struct volume;

// For a mount that has its slot, and holds no lock yet. 0 if no node of a release before 0.4.0 has
// a slot; -ERROR_OLD_RELEASE, with the node's name in the log; or an error of the LUN.
//
// A writable mount also sets FEATURE_INCOMPAT_BORROWING, which those releases refuse, and then
// `may_borrow`. If the superblock's first copy cannot be read, it continues without both.
int volume_exclude_old_releases(struct volume *volume);

// Before a file gets a map tree. 0 if the superblock durably has the feature. -EOPNOTSUPP: the
// volume has neither the feature nor FEATURE_COMPAT_SHARED_MAPS_ALLOWED. After one success it costs
// nothing; until then each call reads the superblock. The caller holds no lock.
int volume_allow_shared_maps(struct volume *volume);

// The administrator's step: the same on any volume.
int volume_enable_shared_maps(struct volume *volume);
