// SPDX-License-Identifier: Apache-2.0
// The lunfs volumes in the mount table, in /etc/fstab and in enabled lunfs-volume@ units. No mount
// and no device is touched.
#pragma once

struct host_facts;
struct volume_facts;

// Adds one entry for each mount point.
void volume_list_read(struct host_facts *host);
// Adds an empty entry. Pointers to earlier entries become invalid.
struct volume_facts *volume_list_add(struct host_facts *host);
