// SPDX-License-Identifier: Apache-2.0
// Block exports on our module lunfs_direct, where the kernel moves the data of allocated ranges.
#pragma once

#include <stdbool.h>

#include "fs/export/blockdev/blockdev_driver.h"

extern const struct blockdev_driver direct_driver;

// Whether the module is loaded. Works without privileges.
bool direct_driver_is_available(void);
// Whether the loaded module is of a release before 0.4.0, which cannot serve an export.
bool direct_driver_is_outdated(void);

// How often /dev/lunfsN is open, or -errno: also for another device, and without root.
int direct_driver_count_users(const char *node);

// An orphan is a device that no daemon serves, so its requests wait. `path` is the device or a link
// to it. Both need root.
bool direct_driver_is_orphan(const char *path);
// Fails its requests. -EBUSY: it is served. -ENODEV: it is no device of the module.
int direct_driver_remove_orphan(const char *path);
