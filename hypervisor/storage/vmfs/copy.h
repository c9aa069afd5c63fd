// SPDX-License-Identifier: Apache-2.0
// Copies a file out of a datastore. Holes, blocks that are to be zeroed and stored zeroes all
// become holes. Errors are as in vmfs.h.
#pragma once

#include "hypervisor/storage/vmfs/vmfs.h"

enum { VMFS_CHECKSUM_TEXT_BYTES = 129 };

// `descriptor` is an empty file; the caller makes it durable. `algorithm` is a digest's name in
// OpenSSL, or NULL. The checksum covers the whole file with its zeroes, as sha256sum(1) and its kin
// compute it. Shows a progress bar, and fails if a host has used the datastore meanwhile.
bool vmfs_copy(struct vmfs *vmfs, const char *path, int descriptor, const char *algorithm,
               char checksum[VMFS_CHECKSUM_TEXT_BYTES]);
