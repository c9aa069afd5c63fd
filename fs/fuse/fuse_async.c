// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_async.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "fs/fuse/fuse_server_request.h"
#include "fs/lanes/lane_async.h"
#include "fs/volume/volume.h"

enum { LANES_FOR_EACH_ENGINE = 8 };

struct pending {
    fuse_req_t fuse;
    struct fuse_file_info info;
    struct fuse_slot *slot; // NULL: the mount ends with this worker
};

struct engine {
    struct fuse_server *server;
    _Atomic(struct lane_async *) lane; // NULL: not started
    struct fuse_reader reader;         // what fuse_request_forward expects of the engine's thread
    struct pending pending[LANE_ASYNC_DEPTH];
};

struct fuse_async {
    struct fuse_server *server;
    pthread_mutex_t start_mutex;
    atomic_bool has_failed_to_start;
    uint32_t engine_count;
    struct engine engines[];
};

// --- the engine's thread -------------------------------------------------------------------------

// The metadata thread takes the slot over, unless memory is out.
static struct fuse_slot *forward(struct engine *engine, const struct pending *pending,
                                 const struct lane_transfer *transfer)
{
    const struct lane_range *range = &transfer->range;
    fuse_ino_t node = fuse_handle_of(pending->fuse, &pending->info)->node;
    pthread_setspecific(engine->server->reader_key, &engine->reader);
    engine->reader.repeated = pending->slot;
    if (range->is_write)
        fuse_files_forward_write(pending->fuse, node, range->offset, transfer->data, range->length,
                                 &pending->info);
    else
        fuse_files_forward_read(pending->fuse, node, range->offset, range->length, &pending->info,
                                false);
    return engine->reader.repeated;
}

static void finish(void *context, const struct lane_transfer *transfer, bool is_served,
                   ssize_t result)
{
    struct engine *engine = context;
    struct fuse_server *server = engine->server;
    const struct pending *pending = &engine->pending[transfer->number];
    struct fuse_handle *handle = fuse_handle_of(pending->fuse, &pending->info);
    struct fuse_slot *slot = pending->slot;
    if (!is_served || !fuse_lane_may_answer(server, handle, transfer->range.is_write, result))
        slot = forward(engine, pending, transfer);
    else if (result < 0)
        fuse_reply_err(pending->fuse, (int)-result);
    else if (transfer->range.is_write)
        fuse_reply_write(pending->fuse, (size_t)result);
    else
        fuse_reply_buf(pending->fuse, (const char *)transfer->data, (size_t)result);
    if (slot != NULL)
        fuse_slot_free(server->config.state, slot);
    atomic_fetch_sub(&server->transfer_count, 1);
}

static void stalled(void *context)
{
    const struct engine *engine = context;
    fuse_server_keep_reading(engine->server);
}

// --- I/O threads ---------------------------------------------------------------------------------

static void start_engine(struct fuse_async *async, struct engine *engine)
{
    struct fuse_server *server = async->server;
    struct lane_async *lane;
    int result = lane_async_new(&server->lane_volume,
                                (struct lane_async_owner){finish, stalled, engine}, &lane);
    if (result == 0) {
        atomic_store(&engine->lane, lane);
        return;
    }
    atomic_store(&async->has_failed_to_start, true);
    log_warning(server->volume->log,
                "cannot start asynchronous I/O: %s; the mount option lanes= limits the queue depth "
                "until the next `lunfs restart`; check the sysctl fs.aio-max-nr",
                strerror(-result));
}

// NULL: it cannot be started.
static struct lane_async *lane_of(struct fuse_async *async, struct engine *engine)
{
    if (atomic_load(&engine->lane) == NULL && !atomic_load(&async->has_failed_to_start)) {
        pthread_mutex_lock(&async->start_mutex);
        if (atomic_load(&engine->lane) == NULL && !atomic_load(&async->has_failed_to_start))
            start_engine(async, engine);
        pthread_mutex_unlock(&async->start_mutex);
    }
    return atomic_load(&engine->lane);
}

// Does not wait for a slot: those that are in use may wait for the pass that this transfer is in.
static bool keep_and_submit(struct engine *engine, struct lane_transfer *transfer,
                            const struct fuse_in_header *request)
{
    struct fuse_server *server = engine->server;
    struct fuse_slot *slot = NULL;
    if (server->config.outlives_worker) {
        slot = fuse_slot_store(server->state, request, request->len);
        if (slot == NULL)
            return false;
    }
    engine->pending[transfer->number].slot = slot;
    if (lane_async_submit(atomic_load(&engine->lane), transfer))
        return true;
    if (slot != NULL)
        fuse_slot_free(server->config.state, slot);
    return false;
}

bool fuse_async_submit(struct fuse_async *async, fuse_req_t fuse, const struct fuse_file_info *info,
                       const struct lane_range *range, const void *data)
{
    struct fuse_server *server = async->server;
    const struct fuse_reader *reader = pthread_getspecific(server->reader_key);
    if (reader->repeated != NULL || range->length > LANE_ASYNC_BYTES_MAX)
        return false;
    uint64_t serial = reader->request->unique / 2; // the kernel counts in steps of two
    struct engine *engine = &async->engines[serial % async->engine_count];
    struct lane_async *lane = lane_of(async, engine);
    struct lane_transfer *transfer = lane != NULL ? lane_async_begin(lane, range) : NULL;
    if (transfer == NULL)
        return false;
    engine->pending[transfer->number] = (struct pending){.fuse = fuse, .info = *info};
    lane_wait_begin_for(&transfer->wait, range->is_write ? "write" : "read",
                        fuse_handle_of(fuse, info)->inode, reader->request->pid);
    if (range->is_write)
        memcpy(transfer->data, data, range->length);
    if (keep_and_submit(engine, transfer, reader->request))
        return true;
    lane_async_cancel(lane, transfer);
    return false;
}

// --- start, end and status -----------------------------------------------------------------------

struct fuse_async *fuse_async_new(struct fuse_server *server)
{
    uint32_t count =
        (server->config.lane_count + LANES_FOR_EACH_ENGINE - 1) / LANES_FOR_EACH_ENGINE;
    size_t bytes = sizeof(struct fuse_async) + count * sizeof(struct engine);
    struct fuse_async *async = aligned_alloc(_Alignof(struct fuse_async), bytes);
    if (async == NULL)
        return NULL;
    memset(async, 0, bytes);
    async->server = server;
    async->engine_count = count;
    for (uint32_t i = 0; i < async->engine_count; i++)
        async->engines[i].server = server;
    pthread_mutex_init(&async->start_mutex, NULL);
    return async;
}

void fuse_async_stop(struct fuse_async *async)
{
    for (uint32_t i = 0; i < async->engine_count; i++) {
        if (async->engines[i].lane != NULL)
            lane_async_stop(async->engines[i].lane);
    }
}

void fuse_async_free(struct fuse_async *async)
{
    if (async == NULL)
        return;
    for (uint32_t i = 0; i < async->engine_count; i++) {
        if (async->engines[i].lane != NULL)
            lane_async_free(async->engines[i].lane);
    }
    pthread_mutex_destroy(&async->start_mutex);
    free(async);
}

void fuse_async_add_counters(const struct fuse_async *async, struct fuse_server_counters *sum)
{
    for (uint32_t i = 0; i < async->engine_count; i++) {
        const struct lane_async *lane = async->engines[i].lane;
        if (lane == NULL)
            continue;
        const struct lane_counters *counters = lane_async_counters(lane);
        fuse_server_add_lane_counters(counters, sum);
        sum->async_transfers += counters->reads + counters->writes + counters->forwarded;
    }
}

void fuse_async_visit_waits(struct fuse_async *async, uint64_t boot_ns, request_wait_visit *visit,
                            void *context)
{
    struct request_wait wait;
    for (uint32_t i = 0; i < async->engine_count; i++) {
        struct lane_async *lane = async->engines[i].lane;
        for (uint32_t number = 0; lane != NULL && number < LANE_ASYNC_DEPTH; number++) {
            if (lane_wait_read(lane_async_wait(lane, number), boot_ns, &wait))
                visit(context, &wait);
        }
    }
}
