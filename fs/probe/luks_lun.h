// SPDX-License-Identifier: Apache-2.0
// The LUNs that lunfs has encrypted. Each has a LUKS2 header with the subsystem "lunfs". Its label
// is the ID of the volume's host key, which is also the LUKS UUID of the volume's first LUN.
//
//   /dev/mapper/lunfs-mpatha   the map: dm-crypt, with the volume
//   /dev/mapper/mpatha         the LUN: the header, and cipher text from 16 MiB on
#pragma once

#include <limits.h>
#include <stdbool.h>

#define LUKS_SUBSYSTEM  "lunfs"
#define LUKS_MAP_PREFIX "lunfs-"

enum { LUKS_ID_BYTES = 37 };

struct luks_lun {
    char path[PATH_MAX];
    char name[NAME_MAX]; // "mpatha", also before udev has made that path
    char map[PATH_MAX];  // "" while it is locked on this host
    char uuid[LUKS_ID_BYTES], key_id[LUKS_ID_BYTES];
};

// `path` is a LUN or its map. 0; -ENODATA if lunfs has not encrypted it; -errno if it is
// unreadable.
int luks_lun_read(const char *path, struct luks_lun *lun);
bool luks_lun_is_first(const struct luks_lun *lun);
// Whether the LUN at `path` is unlocked on this host; only then `map` is set. Sends no I/O.
bool luks_lun_find_map(const char *path, char map[PATH_MAX]);

// Visits all of this host's, in the order of their names, except paths of a multipath map and
// guests' disks. A device that does not answer for 5 s, or that udev has not finished, is left out.
// Forks.
typedef void luks_lun_visitor(void *context, struct luks_lun *lun);
void luks_lun_visit_all(luks_lun_visitor *visit, void *context);
