// SPDX-License-Identifier: Apache-2.0
// Which block devices answer. A read from a device without a path, or from a disk that a stopped
// lunfs mount serves, can block for minutes. So a child process reads each one first.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct paths;

struct device_roll {
    // For each device that has answered, with data or with an error. True: it is one that is
    // sought.
    bool (*answered)(struct device_roll *roll, const char *path);
    void (*silent)(struct device_roll *roll, const char *path);
    unsigned patience_ms; // for silent devices while none is found; a few seconds after that
};

// Calls one of the two functions for each device, in the order of their answers.
void device_roll_call(struct device_roll *roll, const struct paths *devices);
