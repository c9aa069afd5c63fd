// SPDX-License-Identifier: Apache-2.0
// FITRIM, the ioctl of fstrim(8). The unit of a trim is the allocation group: a range covers the
// groups that begin in it, so adjacent ranges cover each group once. The minimum length is ignored.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <string.h>

#include "fs/base/block_device.h"
#include "fs/base/environment.h"
#include "fs/fuse/fuse_caller.h"
#include "fs/structures/allocator_discard.h"
#include "fs/volume/transaction.h"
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

static bool must_give_up(const struct fuse_request *request)
{
    return request->is_killed || request->server->is_stopping;
}

// 0 with the status of the trim that has ended, or -EINTR.
static int wait_for_trim(struct fuse_request *request, struct trim_status *status)
{
    struct volume *volume = request->server->volume;
    for (trim_status_get(volume, status); status->is_running; trim_status_get(volume, status)) {
        if (must_give_up(request))
            return -EINTR;
        environment_sleep(volume->environment, poll_period_ns);
    }
    return 0;
}

static int run_trim(struct fuse_request *request)
{
    struct volume *volume = request->server->volume;
    struct trim_status status;
    uint64_t start = request->in.range.offset, length = request->in.range.length;
    uint64_t end = length > UINT64_MAX - start ? UINT64_MAX : start + length;
    if (length < BLOCK_BYTES || start / BLOCK_BYTES >= volume->geometry.block_count)
        return -EINVAL;
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = wait_for_trim(request, &status); // of another caller
    if (result == 0)
        result = trim_start_groups(volume, first_group_from(&volume->geometry, start),
                                   first_group_from(&volume->geometry, end));
    if (result != 0)
        return result;
    result = wait_for_trim(request, &status);
    if (result != 0)
        trim_stop(volume);
    request->out.bytes = status.block_count * BLOCK_BYTES;
    return result != 0 ? result : status.ended;
}

static int reply_trim(struct fuse_request *request)
{
    struct fstrim_range range = {.start = request->in.range.offset, .len = request->out.bytes};
    return fuse_reply_ioctl(request->fuse, 0, &range, sizeof(range));
}

static const struct fuse_request_type trim_type = {"fstrim", run_trim, reply_trim, false, NULL};

void fuse_server_handle_trim(fuse_req_t fuse, fuse_ino_t node, const void *in)
{
    const struct fuse_ctx *who = fuse_req_ctx(fuse);
    struct fstrim_range range;
    if (!fuse_caller_is_capable(who->pid, who->uid, CAP_SYS_ADMIN)) {
        fuse_reply_err(fuse, EPERM);
        return;
    }
    struct fuse_request *request = fuse_request_new(fuse, &trim_type, node, NULL, NULL);
    if (request == NULL)
        return;
    memcpy(&range, in, sizeof(range));
    request->in.range.offset = range.start;
    request->in.range.length = range.len;
    request->may_take_long = true;
    fuse_request_forward(request);
}
