// SPDX-License-Identifier: Apache-2.0
// Finding a volume before it is mounted: whether a device holds one, and which device holds the one
// that UUID= or LABEL= names.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "fs/format/format.h"

struct text;

// Reads the superblock of a device or file. 0 with *geometry; a negative error, the first of the
// copies' if none is good.
int volume_probe(const char *path, struct geometry *geometry);

// A phrase for an error of volume_probe.
const char *volume_probe_error_text(int error);

// Whether `what` begins with UUID= or LABEL=.
bool volume_is_tag(const char *what);
// The device that `what` names: a path as it is, or its map if it is an unlocked LUN (luks_lun.h),
// or the one block device with that UUID= or LABEL=. Paths of a multipath map do not count. A
// device that does not answer for 5 s is left out. False with a sentence in `why` if there is none
// or more than one. Forks, so not for the worker.
bool volume_find(const char *what, char path[PATH_MAX], struct text *why);
// The same while devices are still appearing: one counts once udev has decided whether it is a
// multipath path. 0; -ENODEV: none yet; -ENOTUNIQ.
int volume_find_settled(const char *what, char path[PATH_MAX], struct text *why);

// How volume_find goes through devices; for tests: `directory` in place of /dev.
bool volume_find_in(const char *directory, const char *partitions, const char *what,
                    char path[PATH_MAX], struct text *why);
