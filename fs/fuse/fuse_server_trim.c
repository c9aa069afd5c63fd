// SPDX-License-Identifier: Apache-2.0
// FITRIM, the ioctl of fstrim(8). Its minimum length is ignored.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <string.h>

#include "fs/fuse/fuse_caller.h"

static int run_trim(struct fuse_request *request)
{
    struct trim_request trim = {request->in.range.offset, request->in.range.length,
                                fuse_request_must_give_up, request};
    uint64_t bytes = 0;
    struct volume *volume = request->server->volume;
    // Only blocks that are free on disk can be discarded: also those of files removed just now.
    struct reclaim reclaim = operation_reclaim_begin(volume);
    while (fuse_request_reclaim(request, &reclaim))
        continue;
    int result = operation_sync_volume(volume);
    if (result == 0)
        result = operation_trim(volume, &trim, &bytes);
    request->out.bytes = bytes;
    return result;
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
