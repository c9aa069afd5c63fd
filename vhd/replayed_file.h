// SPDX-License-Identifier: Apache-2.0
// A file as it will be when its image's log has been replayed, without a write: so an image that
// was not closed cleanly can be read where nothing may be changed.
#pragma once

#include "vhd/file.h"
#include "vhd/format/vhdx_log_format.h"

// Takes both over. The file is read-only.
struct vhd_file *replayed_file_new(struct vhd_file *below, const struct vhdx_log_plan *plan);
