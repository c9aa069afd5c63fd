// SPDX-License-Identifier: Apache-2.0
// Turns what a scan has found of a volume into a complete geometry. Reads only.
#pragma once

#include "base/text.h"
#include "fsck/rescue/found_volume.h"

struct check;

// From the volume's newest superblock copy, enlarged if the volume has grown since that was
// written. If no copy is left, from its groups and journals: then the volume takes the whole LUN
// and gets a new UUID and hash key, no label and no added slots, and quotas are off. 0, or a
// negative error with the reason in `why`.
int superblock_rebuild(struct check *check, const struct found_volume *volume, struct geometry *g,
                       struct text *why);
