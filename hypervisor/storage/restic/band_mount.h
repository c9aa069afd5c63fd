// SPDX-License-Identifier: Apache-2.0
// Serves the tree of bands.h through FUSE, straight from the snapshot's files.
#pragma once

#include "hypervisor/storage/restic/bands.h"
#include "hypervisor/storage/restic/private_mount.h"

// False with one sentence in `why`. Close the mount in any case.
bool band_mount_open(struct private_mount *mount, const struct bands *bands, struct text *why);
