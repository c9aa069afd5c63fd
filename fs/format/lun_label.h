// SPDX-License-Identifier: Apache-2.0
// What stands on a further LUN of a volume apart from the volume's blocks: its label, twice, where
// another device has its superblock. So whoever looks for a volume finds the one or the other.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/block/block_device.h"
#include "fs/format/format.h"

struct lun_label {
    uint8_t format_id[16]; // of the volume
    uint64_t lun_id;
};

// Makes `device` a further LUN: what it held is lost. Durable when it returns 0. Waits.
int lun_label_write(struct block_device *device, struct scheduler *scheduler,
                    const struct lun_label *label, uint64_t wall_ns);
// 0; -ERROR_SUPERBLOCK_NONE: it is no further LUN; or what the device answered. Waits.
int lun_label_read(struct block_device *device, struct scheduler *scheduler,
                   struct lun_label *label);
// Whether both copies say `label`. Waits.
bool lun_label_is_whole(struct block_device *device, struct scheduler *scheduler,
                        const struct lun_label *label);
// Takes the label away, if it is this one: the device is nobody's again. Waits.
int lun_label_wipe(struct block_device *device, struct scheduler *scheduler,
                   const struct lun_label *label);
