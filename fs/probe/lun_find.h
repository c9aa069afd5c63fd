// SPDX-License-Identifier: Apache-2.0
// Where this host has the further LUNs of a volume. They are known by their labels, not by their
// names: each host may have names of its own. Where the first LUN is a block device all block
// devices are looked at, where it is a file the files beside it.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>

#include "base/text.h"
#include "fs/format/lun_label.h"

struct lun_search {
    // `device` is open for reading, as a block_device_file.
    bool (*is_wanted)(const struct lun_search *search, struct block_device *device);
    unsigned count;       // how many are
    char found[PATH_MAX]; // the first of them
    char other[PATH_MAX]; // and another one
    int error;            // of the first device that could not be read; 0: none
    char unreadable[256];
};
// Asks about all devices that may be LUNs of a volume of which `known` is one. One that
// does not answer within seconds counts as unreadable. Guests' disks are asked only if no other
// device is wanted.
void lun_search(struct lun_search *search, const char *known);

// The device with this label; `first` is the path of the volume's first LUN. 0; -ENODEV: there is
// none; -ENOTUNIQ: there are two; -ESTALE: there is only `path`, which the stamps show to be from
// another moment than `first`. After an error `why` names what was looked for.
int lun_find(const char *first, const struct lun_label *label, char path[PATH_MAX],
             struct text *why);
// The device on which the volume begins that has `label` among its LUNs; `path` is the one that
// carries it. 0 or -ENODEV.
int lun_find_volume(const char *path, const struct lun_label *label, char first[PATH_MAX]);
// Whether both are one file, or one block device under whatever names.
bool lun_is_same_device(const struct stat *a, const struct stat *b);
// Whether lun_find, with `first`, would look at `path`.
bool lun_is_in_reach(const char *first, const char *path);
// lun_find among the devices that `partitions` lists, in place of /proc/partitions, below
// `directory`, in place of /dev; for tests.
int lun_find_in(const char *directory, const char *partitions, const struct lun_label *label,
                char path[PATH_MAX], struct text *why);
