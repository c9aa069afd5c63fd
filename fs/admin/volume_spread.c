// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/volume_spread.h"

#include <errno.h>

#include "base/error.h"
#include "base/log.h"
#include "fs/admin/volume_change.h"
#include "fs/allocator/allocator_spread.h"
#include "fs/format/spread_copies.h"
#include "fs/locks/freeze.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"

static int write_copy(struct volume *volume, uint32_t ag)
{
    struct format_superblock_finding found;
    int result = format_superblock_find(volume->device, volume->scheduler, &found);
    if (result != 0)
        return result;
    const struct format_superblock_place *first = &found.places[found.chosen];
    if (!superblock_is_ours(volume, first))
        return -ERROR_BLOCK_FORMAT_ID;
    result =
        spread_copy_write(volume->device, volume->scheduler, &first->geometry, first->version, ag);
    return result != 0 ? result : block_device_flush(volume->device, volume->scheduler);
}

// The number of copies written, or the first error. One damaged group does not stop the others.
static int write_copies(struct volume *volume)
{
    int count = 0, error = freeze_enter(volume->freeze);
    if (error != 0)
        return error;
    for (uint32_t ag = 0; ag < volume->geometry.ag_count; ag = spread_copy_next_group(ag)) {
        int result = allocator_with_spread_place(volume, ag, write_copy);
        if (result == 0)
            count++;
        else if (result != -ENOSPC && error == 0)
            error = result;
    }
    freeze_leave(volume->freeze);
    return error != 0 ? error : count;
}

void volume_spread_update(struct volume *volume)
{
    if ((volume->geometry.feature_compat & FEATURE_COMPAT_SPREAD_COPIES) == 0)
        return;
    int result = write_copies(volume);
    if (result < 0)
        log_line(volume->log, LOG_LEVEL_WARNING, error_is_check(result) ? -result : 0,
                 "%s: cannot update the superblock copies in the allocation groups: %s; run "
                 "'lunfs superblocks add' to try again",
                 volume->device->name, error_text(result));
}

static int set_feature(struct volume_change *change, struct volume *volume,
                       struct geometry *geometry)
{
    (void)change, (void)volume;
    geometry->feature_compat |= FEATURE_COMPAT_SPREAD_COPIES;
    return 0;
}

int volume_spread_add(struct volume *volume)
{
    struct volume_change change = {.run = set_feature};
    int result = volume_change_superblock(volume, &change);
    // The change has written them already, but reports neither their number nor a failure.
    return result != 0 ? result : write_copies(volume);
}
