// SPDX-License-Identifier: Apache-2.0
// Reads many block devices at once. A read from a device without a path, or from a disk that a
// stopped lunfs mount serves, can block for minutes. So a child process reads each one.
#pragma once

#include <stddef.h>

struct paths;

enum { DEVICE_ROLL_FINDING_BYTES = 64 };

struct device_roll {
    // In the child. It may fill `finding`, which is zeroed.
    void (*read)(const struct device_roll *roll, const char *path, void *finding);
    // In the caller, with the device's index. `finding` is NULL if the device was silent.
    void (*heard)(struct device_roll *roll, size_t index, const void *finding);
    // The devices that are left count as silent when none has answered for so long. `heard` may
    // change it.
    unsigned patience_ms;
};

// Calls `heard` once for each device, in the order of their answers.
void device_roll_call(struct device_roll *roll, const struct paths *devices);
