// SPDX-License-Identifier: Apache-2.0
// --virt-v2v: virt-v2v-in-place installs virtio drivers in the copies of the disks.
#pragma once

#include <stdbool.h>

struct text;

// Both return false with one sentence in `why`.
bool import_drivers_check(bool is_windows, struct text *why);
// `domain` is a libvirt domain that names the disks. The program's output goes to standard error.
// It fails if the guest has got no driver for its disks, or with `has_nic` none for its NICs.
bool import_drivers_add(const char *domain, bool has_nic, struct text *why);
