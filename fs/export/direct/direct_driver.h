// SPDX-License-Identifier: Apache-2.0
// Block exports on our module lunfs_direct, where the kernel moves the data of allocated ranges.
#pragma once

#include <stdbool.h>

#include "fs/export/blockdev/blockdev_driver.h"

extern const struct blockdev_driver direct_driver;

// Whether the module is loaded. Works without privileges.
bool direct_driver_is_available(void);
