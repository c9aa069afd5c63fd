// SPDX-License-Identifier: Apache-2.0
// The requests of a ublk device. The fast path moves data in one of three ways, and a request that
// fails in one takes the last:
//   1. io_uring, on the pages of the program that uses the device (Linux 6.16 and later);
//   2. io_uring, through a buffer;
//   3. libaio, through a buffer.
#pragma once

#include "fs/export/blockdev/blockdev_driver.h"

// As `start_queue` of struct blockdev_driver. Fetches all tags.
int ublk_queue_start(const struct blockdev_queue_config *config, struct blockdev_queue **out);
