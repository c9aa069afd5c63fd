// SPDX-License-Identifier: Apache-2.0
// The reservation commands of a block device: a SCSI disk, an NVMe namespace, or a multipath map of
// either. Those of a dm-crypt map go to the LUN below it. A device that is not all of a LUN
// (device_stack.h) answers -EOPNOTSUPP.
#pragma once

#include <stdbool.h>

#include "base/block/reservation.h"

// The commands of a device that is open for as long as they are used. They need CAP_SYS_ADMIN and
// CAP_SYS_RAWIO. Each waits for the LUN.
struct reservation_commands reservation_device_commands(int descriptor);

// Whether the keys that are registered now would survive a power loss of the target: 1, 0 or a
// negative errno. Asks the LUN.
int reservation_device_persists(int descriptor);

// The names of the commands with which RESERVATION_SHUT_OUT fences over `path`, an open disk that
// has reservations. Asks the LUN.
const char *reservation_device_fence_method(int path);
// SCSI's CLEAR over such a path, which has `key`: removes all keys and the reservation, and with
// them every fence. 0 or a negative errno.
int reservation_device_erase(int path, uint64_t key);
