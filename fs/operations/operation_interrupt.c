// SPDX-License-Identifier: Apache-2.0
#include "base/runtime/coroutine.h"
#include "fs/locks/cluster_lock.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

#include <errno.h>

bool operation_interrupt(struct volume *volume, const struct coroutine *coroutine)
{
    return volume->locks != NULL && lock_table_interrupt(volume->locks, coroutine, -EINTR);
}
