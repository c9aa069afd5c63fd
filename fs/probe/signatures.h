// SPDX-License-Identifier: Apache-2.0
// What others than lunfs have put on a device, as far as libblkid knows it: file systems, partition
// tables. Whoever uses it links -lblkid.
#pragma once

#include "base/text.h"

// 0: nothing; 1, and its name in `what`; -errno, -EIO if libblkid fails.
int signatures_find(const char *path, struct text *what);
// What the first of them is called. Each name is empty if there is none.
struct signature_names {
    char type[64], label[256], uuid[128];
};
void signatures_identify(const char *path, struct signature_names *names);
// Removes all that signatures_find would find; durable. 0 or -errno.
int signatures_wipe(const char *path);
