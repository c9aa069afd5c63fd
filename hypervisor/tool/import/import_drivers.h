// SPDX-License-Identifier: Apache-2.0
// --virt-v2v: virt-v2v-in-place installs virtio drivers in the copies of the disks.
#pragma once

#include <stdbool.h>

struct text;

// Both return false with one sentence in `why`.
bool import_drivers_check(struct text *why);
// `domain` is a libvirt domain that names the disks. The program's output goes to standard error.
bool import_drivers_add(const char *domain, struct text *why);
