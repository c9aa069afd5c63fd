// SPDX-License-Identifier: Apache-2.0
// A volume with all of its LUNs as one block device, for tools: block_device_file.h's, whose
// functions take it.
#pragma once

#include <limits.h>

#include "base/block/block_device_file.h"
#include "base/text.h"
#include "fs/format/lun_label.h"

// How further LUNs are found, for who can do more than look for labels.
struct volume_file_finder {
    // Where LUN `number` of the further ones is; `device` has those before it. 0 or a negative
    // error, with a sentence in `why`.
    int (*find)(struct volume_file_finder *finder, struct block_device *device,
                const struct geometry *geometry, uint32_t number, char path[PATH_MAX],
                struct text *why);
};

// Opens `path` and, if a volume begins there, its further LUNs, wherever this host has them. As
// block_device_file_open, and -ERROR_LUN_MISSING, with a sentence in `why`, if one is not to be
// found. A device that holds no volume is opened as it is. Release with block_device_close.
int volume_file_open(const char *path, unsigned flags, struct block_device **device,
                     struct text *why);
// The same with a finder of the caller's.
int volume_file_open_by(const char *path, unsigned flags, struct volume_file_finder *finder,
                        struct block_device **device, struct text *why);
// The second half of that: adds the further LUNs that `geometry` names to `device`, which is the
// first one, open with `flags`. Unless `is_decided`, a LUN that holds nothing yet is added too if
// it is there. A last LUN that is too small is no error. After an error `why` has a sentence.
int volume_file_add_luns(struct block_device *device, unsigned flags,
                         struct volume_file_finder *finder, const struct geometry *geometry,
                         bool is_decided, struct text *why);
// What volume_file_open looks for.
struct lun_label volume_file_label(const struct geometry *geometry, uint32_t number);
