// SPDX-License-Identifier: Apache-2.0
// Block exports on the kernel's ublk driver, where the daemon moves all data.
#pragma once

#include "fs/export/blockdev/blockdev_driver.h"

extern const struct blockdev_driver ublk_driver;
