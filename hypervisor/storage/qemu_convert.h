// SPDX-License-Identifier: Apache-2.0
// Has qemu-img check an image and convert it to a raw disk.
#pragma once

#include "hypervisor/storage/qemu_source.h"

// Writes the disk into `target`, an empty file, durably. A source that is corrupt, truncated or
// changed meanwhile is refused. Returns 0 or a negative error, with a sentence in source->why.
int qemu_convert(struct qemu_source *source, int target);
