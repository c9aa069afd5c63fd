// SPDX-License-Identifier: Apache-2.0
// A clone cannot leave its volume. So a snapshot keeps a file of another volume in an annex there:
//
//   DIRECTORY/.snapshots/NAME/FILE     a symbolic link to
//   OTHER/.lunfs-annex/DIRECTORY_ID/SNAPSHOT_ID/FILE
//   DIRECTORY/.snapshots/.annex-SUM    a symbolic link to OTHER, made before any annex there
//
// The IDs are persistent IDs, so a link that a user has made, or that has come with a copy, leads
// to no annex of another snapshot (rule 100).
#pragma once

#include <limits.h>
#include <stdbool.h>

#define ANNEX_FOLDER ".lunfs-annex"

// As path_beneath_open below a snapshot's directory, but it follows a link into that snapshot's
// annex. -ENODEV: its volume is not mounted.
int annex_open(int snapshot, const char *name, int flags);
// Whether the entry looks like such a link, to whichever annex.
bool annex_is_link(int snapshot, const char *name);
// Whether a snapshot of the directory may have an annex.
bool annex_is_used(int directory);

// These need the lock of the snapshots. `directory` is the one that has them.

// Makes the snapshot's annex on the volume `mount`, if need be. A descriptor, or -errno.
int annex_create(int directory, int snapshot, const char *mount, char path[PATH_MAX]);

enum annex_choice {
    ANNEX_ORPHANED = 1, // their snapshots are gone, or were never completed
    ANNEX_IN_USE = 2,   // of the snapshots that the directory has
};
// Removes annexes. Those on a volume that is not mounted stay for a later call. 0 or -errno.
int annex_remove(int directory, unsigned choice);
// Before the directory `heir` takes the place and the ID of `directory`: removes the orphaned
// annexes, if `lock` is that of its snapshots. Where some may stay, the heir gets the link to the
// volume, for a later annex_remove. 0 or -errno.
int annex_hand_over(int directory, int lock, int heir);
