// SPDX-License-Identifier: Apache-2.0
// What can be known of a slot whose heartbeat is unreadable (rule 133). That block proves nothing,
// least of all that a host is dead. But a host opens its slot's journal before its first change.
#pragma once

#include "base/block/block_device.h"
#include "fs/format/format.h"

// 0 if the slot's journal has never been opened, so that no host has anything to recover there.
// -ERROR_SLOT_UNREADABLE if it has, or if that is not known; -errno. Waits.
int unused_slot_prove(struct block_device *device, struct scheduler *scheduler,
                      const struct geometry *geometry, uint32_t slot);
