// SPDX-License-Identifier: Apache-2.0
// A trim that its caller waits for.
#include <errno.h>

#include "base/block/block_device.h"
#include "base/runtime/environment.h"
#include "fs/allocator/allocator_discard.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"

static const uint64_t poll_period_ns = 10000000;

static uint32_t first_group_from(const struct geometry *geometry, uint64_t offset)
{
    uint32_t group = 0;
    while (group < geometry->ag_count &&
           geometry_ag_first_block(geometry, group) * BLOCK_BYTES < offset)
        group++;
    return group;
}

// 0 with the status of the trim that has ended, or -EINTR.
static int wait_for_trim(struct volume *volume, const struct trim_request *request,
                         struct trim_status *status)
{
    for (trim_status_get(volume, status); status->is_running; trim_status_get(volume, status)) {
        if (request->must_give_up(request->context))
            return -EINTR;
        environment_sleep(volume->environment, poll_period_ns);
    }
    return 0;
}

int operation_trim(struct volume *volume, const struct trim_request *request, uint64_t *bytes)
{
    struct trim_status status;
    uint64_t start = request->offset, length = request->length;
    uint64_t end = length > UINT64_MAX - start ? UINT64_MAX : start + length;
    if (length < BLOCK_BYTES || start / BLOCK_BYTES >= volume->geometry.block_count)
        return -EINVAL;
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = wait_for_trim(volume, request, &status); // of another caller
    if (result == 0)
        result = trim_start_groups(volume, first_group_from(&volume->geometry, start),
                                   first_group_from(&volume->geometry, end));
    if (result != 0)
        return result;
    result = wait_for_trim(volume, request, &status);
    if (result != 0)
        trim_stop(volume);
    *bytes = status.block_count * BLOCK_BYTES;
    return result != 0 ? result : status.ended;
}
