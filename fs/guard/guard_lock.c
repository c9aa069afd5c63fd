// SPDX-License-Identifier: Apache-2.0
// The byte lock by which a worker's last I/O can be waited for (rule 9).
#include <errno.h>
#include <fcntl.h>

#include "fs/format/format.h"
#include "fs/guard/guard.h"

// Far behind the end of any LUN, where nothing else locks.
static const off_t slot_lock_base = (off_t)1 << 62;

int guard_slot_lock(int lun_descriptor, uint32_t slot)
{
    struct flock lock = {
        .l_type = F_WRLCK,
        .l_whence = SEEK_SET,
        .l_start = slot_lock_base + (off_t)slot,
        .l_len = 1,
    };
    if (fcntl(lun_descriptor, F_OFD_SETLK, &lock) == 0)
        return 0;
    return errno == EACCES ? -EAGAIN : -errno;
}

int guard_slots_idle(int lun_descriptor)
{
    struct flock lock = {
        .l_type = F_WRLCK,
        .l_whence = SEEK_SET,
        .l_start = slot_lock_base,
        .l_len = FORMAT_SLOT_COUNT_MAX,
    };
    if (fcntl(lun_descriptor, F_OFD_GETLK, &lock) != 0)
        return -errno;
    return lock.l_type == F_UNLCK ? 0 : -EAGAIN;
}

int guard_slot_lock_all(const struct lun_map *luns, uint32_t slot)
{
    int result = 0;
    for (uint32_t i = 0; i < luns->count && result == 0; i++) {
        if (lun_map_descriptor(luns, i) >= 0)
            result = guard_slot_lock(lun_map_descriptor(luns, i), slot);
    }
    return result;
}

int guard_slots_idle_all(const struct lun_map *luns)
{
    int result = 0;
    for (uint32_t i = 0; i < luns->count && result == 0; i++) {
        if (lun_map_descriptor(luns, i) >= 0)
            result = guard_slots_idle(lun_map_descriptor(luns, i));
    }
    return result;
}
