// SPDX-License-Identifier: Apache-2.0
// When the time of an access is worth a change of the inode. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "base/timespec.h"
#include "fs/volume/volume.h"

// Reads are noted in any case: a remount may change this.
static inline bool relatime_is_kept(const struct volume_options *options)
{
    return !options->no_atime && !options->read_only;
}

// relatime: the first access after a modification or change, and one a day.
static inline bool relatime_is_due(const struct volume_options *options, struct timespec accessed,
                                   struct timespec modified, struct timespec changed,
                                   struct timespec now)
{
    if (!relatime_is_kept(options) || !timespec_is_after(now, accessed))
        return false;
    return options->strict_atime || !timespec_is_after(accessed, modified) ||
           !timespec_is_after(accessed, changed) || now.tv_sec - accessed.tv_sec >= 24 * 60 * 60;
}
