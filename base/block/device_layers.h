// SPDX-License-Identifier: Apache-2.0
// The table of the layers that a storage stack is known to have, and how each is recognized.
#pragma once

#include "base/block/device_stack.h"

enum layer_role {
    LAYER_MAPS,      // sends I/O to parts of the devices below it
    LAYER_ENCRYPTS,  // stands for the whole device below it, which takes the keys
    LAYER_PARTITION, // sysfs has it inside the directory of its disk
    LAYER_MULTIPATH, // is a LUN, and the devices below it are its paths
    LAYER_LOOP,      // is backed by a file, or by a block device
    LAYER_DISK,      // is a LUN, or a path to one
};

struct device_layer {
    char name[48]; // for people: "dm-crypt"
    enum layer_role role;
    enum stack_sharing sharing;
    bool holds_io; // for longer than the devices below it, or may do so
};

// Of the block device at `directory`, a path in sysfs without links.
struct device_layer device_layer_identify(const struct stack_source *source, const char *directory);
