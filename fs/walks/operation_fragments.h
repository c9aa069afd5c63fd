// SPDX-License-Identifier: Apache-2.0
// Whether a file would gain from a defragmentation.
#pragma once

#include <stdint.h>

struct volume;

// About how many extents a defragmentation would remove from the badly fragmented parts of the
// file, without moving shared blocks. It reads a fixed number of samples. 0; -EINVAL if it is no
// regular file; or another error. Waits.
int operation_estimate_fragments(struct volume *volume, uint64_t inode, uint64_t *count);
