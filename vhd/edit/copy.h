// SPDX-License-Identifier: Apache-2.0
// Copies what a disk holds to another image. Holes and runs of zeroes stay holes; where the file
// system can have both files share the data, nothing is copied at all.
#pragma once

#include "vhd/vhd.h"

// How far a long operation is; told every few MiB.
struct vhd_progress {
    // Returns false to have the operation end with -ECANCELED.
    bool (*report)(struct vhd_progress *progress, uint64_t done_bytes, uint64_t total_bytes);
};

// From `source`, with its parents, to `target`, which reads as zeroes and is at least as large.
// Ends with a flush. `progress` may be NULL. `shared_bytes`: of them the data was not copied; may
// be NULL.
int vhd_copy(struct vhd_image *source, struct vhd_image *target, struct vhd_progress *progress,
             uint64_t *shared_bytes);

// Writes what a differencing image itself has into its parent, which then reads the same. Both are
// open for writing; the parent grows if it is smaller. The image stays valid throughout, also after
// a power cut; vhd_link_renew makes it forget that its parent was changed. Other children of the
// parent are lost.
int vhd_merge(struct vhd_image *image, struct vhd_progress *progress, struct text *why);
