// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_core.h"

#include <errno.h>
#include <linux/falloc.h>
#include <sys/statvfs.h>

#include "base/check.h"
#include "base/error.h"
#include "base/log.h"
#include "fs/export/export_errand.h"
#include "fs/export/export_image.h"
#include "fs/lanes/pass.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

// How often a request at the gate looks again: the lease can be renewed without anybody telling us.
static const uint64_t gate_poll_ns = 20000000;
static const uint64_t refused_ns = 5000000000;

// 0: this node may touch the LUN, and answer. Else it never will, or nobody waits for it.
static int pass_gate(const struct export_core *core, struct lane_wait *wait)
{
    struct volume *volume = core->volume;
    enum request_cause cause = atomic_load_explicit(&wait->cause, memory_order_relaxed);
    for (;;) {
        int result = volume_check_gate(volume);
        if (result != -EAGAIN)
            return result;
        if (core->is_ending)
            return -ENOTCONN;
        lane_wait_set_cause(wait, REQUEST_AT_GATE);
        environment_sleep(volume->environment, gate_poll_ns);
        lane_wait_set_cause(wait, cause);
    }
}

static int64_t run(const struct export_core *core, struct export_request *request)
{
    const struct virtio_block_request *block = &request->block;
    uint64_t offset = block->offset + request->done;
    int punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    int zero = block->may_unmap ? punch : FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE;
    struct export_data data;
    if (core->image != NULL)
        return export_image_run(core->image, request);
    switch (block->kind) {
    case VIRTIO_BLOCK_READ:
        return operation_read(core->volume, core->file, offset, request->buffer,
                              request->step_bytes);
    case VIRTIO_BLOCK_WRITE:
        return operation_write_from(core->volume, core->file, offset, request->buffer,
                                    export_data_init(&data, request, core->volume),
                                    request->step_bytes);
    case VIRTIO_BLOCK_FLUSH:
        return operation_sync_file(core->volume, core->file, true);
    case VIRTIO_BLOCK_DISCARD:
    case VIRTIO_BLOCK_ZERO:
        if (block->length == 0)
            return 0;
        return operation_allocate(core->volume, core->file,
                                  block->kind == VIRTIO_BLOCK_DISCARD ? punch : zero, offset,
                                  block->length);
    case VIRTIO_BLOCK_ANSWERED:
        break;
    }
    CHECK(!"a request that the lane has answered");
}

// --- the next daemon -----------------------------------------------------------------------------

// A guest outlives the daemon, and takes for written what it was told so: before the answer the
// LUN, or a receipt, says where it is (docs/internals/exports.md). Where it is has changed with
// first writes alone.
static int settle(const struct export_core *core, const struct export_request *request)
{
    if (request->block.kind != VIRTIO_BLOCK_WRITE && request->block.kind != VIRTIO_BLOCK_ZERO)
        return 0;
    int result = core->image != NULL ? export_image_settle(core->image) : 0;
    return result != 0 ? result : operation_settle_file(core->volume, core->file);
}

static int64_t run_and_settle(const struct export_core *core, struct export_request *request)
{
    int64_t result = run(core, request);
    int settled = result >= 0 ? settle(core, request) : 0;
    return settled != 0 ? settled : result;
}

bool export_core_is_settled(const struct export_disk *disk)
{
    const struct export_core *core = &((const struct export_served *)disk)->core;
    return !atomic_load(&disk->pass->is_unsettled) &&
           (core->image == NULL || export_image_is_settled(core->image));
}

// --- space ---------------------------------------------------------------------------------------

static int64_t run_once(struct export_core *core, struct export_request *request)
{
    struct reclaim reclaim = operation_reclaim_begin(core->volume);
    int64_t result = run_and_settle(core, request);
    while (export_space_is_missing(result) && operation_reclaim_some(core->volume, &reclaim))
        result = run_and_settle(core, request);
    return result;
}

void export_core_tell_space(const struct export_request *request)
{
    struct export_core *core = &((struct export_served *)request->disk)->core;
    const struct export_space *space = &request->disk->space;
    unsigned others = atomic_load(&space->waiting_count) - request->is_waiting;
    if (export_space_is_missing(request->result)) {
        if (export_space_is_awaited(request) && !atomic_exchange(&core->is_short, true))
            log_line(core->volume->log, LOG_LEVEL_ERROR, ERROR_DISK_WAITS,
                     "%s: the VM is waiting for space (%s): delete files, grow the volume or raise "
                     "the quota",
                     core->name, error_text((int)request->result));
    } else if (request->is_waiting && request->result >= 0 && others == 0 &&
               atomic_exchange(&core->is_short, false)) {
        log_notice(core->volume->log, "%s: space is available again; the VM continues", core->name);
    }
}

// To find no space costs the locks of all groups: a request that was refused before is tried when
// there is more than then, and now and then, for a quota shows nowhere. The step after one that has
// succeeded is always tried: that result would count for it too.
static void run_with_space(struct export_core *core, struct export_request *request)
{
    struct statvfs space = {0};
    uint64_t now_ns = environment_boot_ns(core->volume->environment);
    if (request->is_waiting && export_space_is_missing(request->result) &&
        operation_statfs(core->volume, &space) == 0 &&
        space.f_bavail <= request->refused_free_blocks && now_ns < request->refused_until_ns &&
        export_space_is_awaited(request))
        return;
    request->result = run_once(core, request);
    request->refused_free_blocks = space.f_bavail;
    request->refused_until_ns = now_ns + refused_ns;
    export_core_tell_space(request);
}

// What an operation found out may be stale when the gate shut meanwhile, so it is asked again
// before the answer (rule 18).
static void serve(void *argument)
{
    struct export_request *request = argument;
    struct export_core *core = &((struct export_served *)request->disk)->core;
    request->wait->coroutine = coroutine_current(core->volume->scheduler);
    int gate = pass_gate(core, request->wait);
    if (gate == 0) {
        run_with_space(core, request);
        if (request->routes != NULL && request->result >= 0)
            operation_route_hole(core->volume, core->file, request->block.offset, request->routes);
        atomic_store(&request->disk->takes_errands,
                     core->image == NULL && !core->volume->device->has_volatile_cache);
        gate = pass_gate(core, request->wait);
    }
    if (gate != 0)
        request->result = gate;
    request->wait->coroutine = NULL;
    export_request_return(request);
}

static void on_request(struct environment_post *post)
{
    struct export_request *request = (struct export_request *)post;
    const struct export_served *served = (const struct export_served *)request->disk;
    coroutine_start(served->core.volume->scheduler, "export", serve, request);
}

void export_core_forward(struct export_request *request)
{
    struct export_core *core = &((struct export_served *)request->disk)->core;
    atomic_fetch_add_explicit(&core->requests, 1, memory_order_relaxed);
    request->to_core = (struct environment_post){.function = on_request};
    environment_event_post(core->volume->environment, &request->to_core);
}
