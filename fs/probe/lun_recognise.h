// SPDX-License-Identifier: Apache-2.0
// A further LUN whose label is lost, known by what stands on it: blocks of the volume say where
// they belong. For fsck.lunfs, which then writes the label again.
#pragma once

#include "fs/probe/lun_find.h"

// The device that has no label, nothing that libblkid knows, is large enough, and has headers of
// groups, or the last copy of the superblock, where LUN `number` of the volume has them (0: the
// first of its further LUNs). `volume` has the volume's first LUN at least. 0; -ENODEV: there is
// none, also if nothing stands on that LUN by which it could be known; -ENOTUNIQ: there are two.
// `why` holds a sentence then. Who uses it links -lblkid. Waits.
int lun_recognise(struct block_device *volume, const struct geometry *geometry, uint32_t number,
                  char path[PATH_MAX], struct text *why);
