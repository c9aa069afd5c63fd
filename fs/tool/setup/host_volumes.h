// SPDX-License-Identifier: Apache-2.0
// The cluster's volumes that this host has mounted, as their daemons see them. What returns false
// has printed why.
#pragma once

#include <stdbool.h>

struct node_entry;
struct paths;
struct setup;
struct setup_volume;

// Adds their mount points, without those of local mounts.
bool host_volumes_list(struct paths *mounts);
// `mount` may also be a device or a file. `directory` has PATH_MAX bytes, and gets the mount point.
bool host_volume_read(const char *mount, struct setup_volume *volume, char *directory);
bool host_volume_check_unused(const char *mount);
// Fails while that host may still write to the volume.
bool host_volume_check_gone(const char *mount, const struct node_entry *node);
bool host_volume_provide_slots(struct setup *setup, const char *mount, unsigned count);
