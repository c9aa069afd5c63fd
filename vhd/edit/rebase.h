// SPDX-License-Identifier: Apache-2.0
// Puts a differencing image over another parent.
#pragma once

#include "vhd/edit/copy.h"
#include "vhd/edit/link.h"

// The image, open for writing with its old parents, reads the same before and after: what the new
// parent holds differently becomes its own first. After a power cut it has the old parent or the
// new one.
int vhd_rebase(struct vhd_image *image, struct vhd_image *parent, const struct vhd_link *link,
               struct vhd_progress *progress);
