// SPDX-License-Identifier: Apache-2.0
// The size of a VM's disk as its guest sees it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Whether an export serves the file as a VHD or VHDX. Its name decides.
bool disk_is_image(const char *path);
// Of a file or block device, which may be in use. Returns 0 or a negative error (base/error.h).
int disk_capacity(const char *path, uint64_t *bytes);
