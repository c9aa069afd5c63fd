// SPDX-License-Identifier: Apache-2.0
// A first write (fs/lanes/first_writes.h) on an I/O thread with blocking I/O.
#pragma once

#include "fs/lanes/lane.h"

// For a write that lane_write has refused, of a descriptor that relies on write-intent records.
// `data` does not change during the call. True: all of it is written, and *result is its length.
// False: the metadata thread must do it, which also reports any error.
bool lane_write_first(struct lane *lane, struct pass *pass, uint64_t offset, const void *data,
                      size_t length, ssize_t *result);
