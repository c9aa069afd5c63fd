// SPDX-License-Identifier: Apache-2.0
// The session of a device of lunfs_direct, on an I/O thread: serves the requests that the kernel
// had no route for, gives it routes, and counts what went along them.
#pragma once

#include "fs/export/blockdev/blockdev_driver.h"

// As `start_queue` of struct blockdev_driver.
int direct_queue_start(const struct blockdev_queue_config *config, struct blockdev_queue **out);
