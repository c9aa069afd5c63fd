// SPDX-License-Identifier: Apache-2.0
// The file that is a guest's memory, on any engine (docs/internals/guest-memory.md).
#pragma once

#include "hypervisor/vm/hardware/machine_options.h"

// Names in /proc/PID/maps. The second is for a separate file with the memory that can be added.
#define MEMORY_FILE_NAME       "guest memory"
#define MEMORY_FILE_SPARE_NAME "spare " MEMORY_FILE_NAME

enum { MEMORY_FILE_HUGE_BYTES = 2 << 20 };

// An empty file that no path leads to, and that any user may open again through /proc/self/fd. For
// transparent huge pages, a mapping needs MADV_HUGEPAGE and must be aligned. -1 and errno.
int memory_file_open(const char *name, enum guest_pages pages);
