// SPDX-License-Identifier: Apache-2.0
// READ and WRITE of the FUSE mount on a lane's thread: through the file's pass if it can be, else
// to the core. Nothing is allocated on the way that a lane serves.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <fcntl.h>

#include "fs/fuse/fuse_async.h"
#include "fs/lanes/lane_async.h"
#include "fs/lanes/lane_first_write.h"
#include "fs/lanes/pass.h"
#include "fs/volume/gate.h"

enum { SHORT_TRANSFER_BYTES = 64 << 10 };

static bool has_pass(const struct fuse_handle *handle)
{
    return handle->pass != NULL && !atomic_load(&handle->awaits_locks) &&
           !atomic_load_explicit(&handle->is_lost, memory_order_relaxed);
}

// An I/O that failed because this incarnation was fenced is repeated by the next one: the core
// keeps it for that.
static bool is_for_successor(const struct fuse_server *server, ssize_t result)
{
    return result < 0 && server->config.outlives_worker &&
           (result == -EBADE || gate_has_ended(server->lane_volume.gate));
}

// The write may have gone to extents that are not committed yet (rule 55). False: the core must
// commit them before the answer.
static bool may_acknowledge(struct fuse_handle *handle)
{
    _Atomic uint32_t *flag = &handle->record->resume.has_volatile_changes;
    if (!atomic_load(&handle->pass->is_unsettled))
        return true;
    if (atomic_load(&handle->settles_changes))
        return false;
    if (atomic_load(flag) == 0)
        atomic_store(flag, 1);
    return true;
}

bool fuse_lane_may_answer(const struct fuse_server *server, struct fuse_handle *handle,
                          bool is_write, ssize_t result)
{
    return !is_for_successor(server, result) && (!is_write || may_acknowledge(handle));
}

static void answer_data(fuse_req_t fuse, const uint8_t *data, ssize_t result)
{
    if (result < 0)
        fuse_reply_err(fuse, (int)-result);
    else
        fuse_reply_buf(fuse, (const char *)data, (size_t)result);
}

// A direct read says for whom it is; what the kernel reads into pages is for nobody yet, whichever
// way the file was opened: to be mapped, sent, or read ahead.
static bool fills_pages(const struct fuse_file_info *info)
{
    return info->lock_owner == 0;
}

// QEMU finds the alignment of O_DIRECT by ever longer reads at offset 0, and assumes 4096 if one
// byte works. Only these are refused: programs may rely on other unaligned direct I/O.
static bool is_misaligned_probe(const struct fuse_server *server, const struct fuse_file_info *info,
                                off_t offset, size_t length)
{
    return offset == 0 && length < server->lane_volume.sector_bytes &&
           (info->flags & O_DIRECT) != 0 && !fills_pages(info);
}

// The kernel caches nothing that is read through a writable descriptor, so the daemon does.
static bool is_cached_read(const struct fuse_server *server, const struct fuse_file_info *info)
{
    return server->keeps_pages && !fills_pages(info) && (info->flags & O_DIRECT) == 0;
}

// A thread that waits for its transfer is faster as long as there are few (rule P2). An
// asynchronous write is copied twice, and an asynchronous read is not cached. So a long transfer
// and a cached read block while there are threads to spare.
static bool prefers_blocking(const struct fuse_server *server, size_t length, bool is_cached)
{
    uint32_t count = atomic_load(&server->transfer_count);
    return count + 1 < server->config.lane_count &&
           (count < fuse_server_width(server) || length > SHORT_TRANSFER_BYTES || is_cached);
}

// True: an engine has the request.
static bool hand_to_engine(fuse_req_t fuse, const struct fuse_file_info *info, off_t offset,
                           size_t length, const void *written)
{
    struct fuse_server *server = fuse_server_of(fuse);
    const struct fuse_handle *handle = fuse_handle_of(fuse, info);
    if (!has_pass(handle) ||
        prefers_blocking(server, length, written == NULL && is_cached_read(server, info)))
        return false;
    struct lane_range range = {.pass = handle->pass,
                               .is_write = written != NULL,
                               .is_access = (info->flags & O_NOATIME) == 0,
                               .offset = (uint64_t)offset,
                               .length = length};
    atomic_fetch_add(&server->transfer_count, 1);
    if (fuse_async_submit(server->async, fuse, info, &range, written))
        return true;
    atomic_fetch_sub(&server->transfer_count, 1);
    return false;
}

// The lane of this thread, on which the request is visible until end_on_lane. NULL: the request is
// the core's.
static struct lane *begin_on_lane(fuse_req_t fuse, const struct fuse_handle *handle,
                                  const char *operation)
{
    struct fuse_server *server = fuse_server_of(fuse);
    struct lane *lane = fuse_server_lane(server);
    if (lane == NULL || !has_pass(handle))
        return NULL;
    atomic_fetch_add(&server->transfer_count, 1);
    fuse_server_keep_reading(server);
    lane_wait_begin_for(&lane->wait, operation, handle->inode, (uint32_t)fuse_req_ctx(fuse)->pid);
    return lane;
}

static void end_on_lane(struct fuse_server *server, struct lane *lane)
{
    if (lane == NULL)
        return;
    lane_wait_end(&lane->wait);
    atomic_fetch_sub(&server->transfer_count, 1);
}

static bool read_on_lane(const struct fuse_server *server, struct lane *lane, struct pass *pass,
                         const struct fuse_file_info *info, uint64_t offset, size_t length,
                         const uint8_t **data, ssize_t *result)
{
    bool is_access = (info->flags & O_NOATIME) == 0;
    if (is_cached_read(server, info))
        return lane_read_cached(lane, pass, is_access, offset, length, data, result);
    unsigned kind = fills_pages(info) && server->keeps_pages ? PASS_FILL : PASS_READ;
    return lane_read(lane, pass, kind, is_access, offset, length, data, result);
}

static void handle_read(fuse_req_t fuse, fuse_ino_t node, size_t length, off_t offset,
                        struct fuse_file_info *info)
{
    // Reads into pages stay with their thread: only it checks them against the kernel's size.
    if (!fills_pages(info) && hand_to_engine(fuse, info, offset, length, NULL))
        return;
    struct fuse_server *server = fuse_server_of(fuse);
    struct fuse_handle *handle = fuse_handle_of(fuse, info);
    struct lane *lane = begin_on_lane(fuse, handle, "read");
    const uint8_t *data;
    ssize_t result;
    bool is_page = fills_pages(info);
    if (is_misaligned_probe(server, info, offset, length))
        fuse_reply_err(fuse, EINVAL);
    else if (lane != NULL &&
             read_on_lane(server, lane, handle->pass, info, (uint64_t)offset, length, &data,
                          &result) &&
             fuse_lane_may_answer(server, handle, false, result) &&
             !(is_page && result >= 0 &&
               fuse_sizes_is_read_too_short(handle, (uint64_t)offset, length, (size_t)result)))
        answer_data(fuse, data, result);
    else
        fuse_files_forward_read(fuse, node, (uint64_t)offset, length, info, is_page);
    end_on_lane(server, lane);
}

// The core places an append behind the size that it finds under the lock, makes durable what was
// opened O_SYNC, and drops set-id bits. The flags are those of now, as fcntl(F_SETFL) or RWF_DSYNC
// left them.
static bool is_plain(fuse_req_t fuse, const struct fuse_file_info *info)
{
    const struct fuse_handle *handle = fuse_handle_of(fuse, info);
    if ((info->flags & (O_APPEND | O_DSYNC)) != 0 ||
        (info->writepage ? handle->may_have_old_pages : !handle->has_marked))
        return false;
    // The writes of a young descriptor are recorded (rule 155).
    if (fuse_server_of(fuse)->config.outlives_worker && !info->writepage &&
        !atomic_load(&handle->settles_changes))
        return false;
    if (atomic_load_explicit(&handle->has_capability, memory_order_relaxed))
        return false;
    return fuse_req_ctx(fuse)->uid == 0 ||
           !atomic_load_explicit(&handle->has_set_id, memory_order_relaxed);
}

// A young descriptor has no write-intent records (rule 55).
static bool write_on_lane(struct lane *lane, struct fuse_handle *handle, uint64_t offset,
                          const char *data, size_t length, ssize_t *result)
{
    return lane_write(lane, handle->pass, offset, data, length, result) ||
           (atomic_load(&handle->settles_changes) &&
            lane_write_first(lane, handle->pass, offset, data, length, result));
}

static void handle_write(fuse_req_t fuse, fuse_ino_t node, const char *data, size_t length,
                         off_t offset, struct fuse_file_info *info)
{
    if (!info->writepage && is_plain(fuse, info) &&
        hand_to_engine(fuse, info, offset, length, data))
        return;
    struct fuse_server *server = fuse_server_of(fuse);
    struct fuse_handle *handle = fuse_handle_of(fuse, info);
    struct lane *lane = begin_on_lane(fuse, handle, "write");
    ssize_t result;
    if (lane == NULL || !is_plain(fuse, info) ||
        !write_on_lane(lane, handle, (uint64_t)offset, data, length, &result) ||
        !fuse_lane_may_answer(server, handle, true, result))
        fuse_files_forward_write(fuse, node, (uint64_t)offset, data, length, info);
    else if (result < 0)
        fuse_reply_err(fuse, (int)-result);
    else
        fuse_reply_write(fuse, (size_t)result);
    end_on_lane(server, lane);
}

void fuse_server_add_lanes(struct fuse_lowlevel_ops *operations)
{
    operations->read = handle_read;
    operations->write = handle_write;
}
