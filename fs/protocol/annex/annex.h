// SPDX-License-Identifier: Apache-2.0
// A clone cannot leave its volume. So a snapshot keeps a file of another volume in an annex there:
//
//   DIRECTORY/.snapshots/NAME/FILE     a symbolic link to
//   OTHER/.lunfs-annex/DIRECTORY_ID/SNAPSHOT_ID/FILE
//   DIRECTORY/.snapshots/.annex-*      its record: a symbolic link to the annex, made before it
//
// The IDs are persistent IDs, so a link that a user has made, or that has come with a copy, leads
// to no annex of another snapshot (rule 100). A directory removes only the annexes that it has
// recorded: after a hand-over, another directory has the same ID. A copy of the volume has the
// records too, so an adoption writes into each annex which directory keeps it from then on.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct paths;

#define ANNEX_FOLDER ".lunfs-annex"

// As path_beneath_open below a snapshot's directory, but it follows a link into that snapshot's
// annex. -ENODEV: its volume is not mounted.
int annex_open(int snapshot, const char *name, int flags);
// Whether the entry looks like such a link, to whichever annex.
bool annex_is_link(int snapshot, const char *name);
// Whether a snapshot of the directory may have an annex, or a link to one of another directory.
bool annex_is_used(int directory);
// Whether it has one of ANNEX_IN_USE, or cannot tell.
bool annex_is_needed(int directory);
// Whether it has one on the volume `mount`.
bool annex_is_on(int directory, const char *mount);
// Adds the paths of all that it has recorded, whether they exist or not. 0 or -errno.
int annex_list_recorded(int directory, struct paths *annexes);
// Whether one of its snapshots links to an annex on a volume that is not mounted; and to which.
bool annex_find_unmounted(int directory, char mount[PATH_MAX]);
// From now on, no other directory removes those of them whose volumes are mounted. 0 or -errno.
int annex_keep_all(int directory);
// Undoes that: each has the keeper that it had before, or none. 0 or -errno.
int annex_give_all_back(int directory);

// These need the lock of the snapshots. `directory` is the one that has them.

// Makes the snapshot's annex on the volume `mount`, if need be. A descriptor, or -errno.
int annex_create(int directory, int snapshot, const char *mount, char path[PATH_MAX]);

enum annex_choice {
    ANNEX_ORPHANED = 1, // their snapshots are gone, or were never completed
    ANNEX_IN_USE = 2,   // of the snapshots that the directory has
    ANNEX_ALL = ANNEX_ORPHANED | ANNEX_IN_USE,
};
// Removes annexes. Those on a volume that is not mounted, and those of an unadopted copy, stay for
// a later call. 0 or -errno.
int annex_remove(int directory, unsigned choice);
// The same for the orphaned ones, but only if `lock` is that of its snapshots; or -ENOLCK. `heir`
// is -1, or the directory that is about to take its place and its ID. That gets the records of
// those that stay, which is then no failure.
int annex_remove_orphans(int directory, int lock, int heir);
