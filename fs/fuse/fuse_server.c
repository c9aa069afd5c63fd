// SPDX-License-Identifier: Apache-2.0
// The life of the FUSE front end: threads, end.
//
//   start: session thread ─► lane threads (fuse_server_threads.c)
//   live:  the kernel's INIT was taken (a lane) ──post──► core: config.live
//   end:   umount or abort ─► the loop returns ──post──► core: nothing new can come; waiters give
//          up, the last request is answered, handles the kernel did not release are, config.ended
#include "fs/fuse/fuse_server.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/check.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/files/inode_table.h"
#include "fs/fuse/fuse_async.h"
#include "fs/fuse/fuse_held_locks.h"
#include "fs/fuse/fuse_server_request.h"
#include "fs/lanes/io_buffers.h"
#include "fs/volume/gate.h"
#include "fs/volume/volume.h"

enum {
    BACKGROUND_REQUESTS_MAX = 4096, // what writes a page back must not wait behind reads that wait
                                    // for other nodes (docs/internals/caching.md)
    BACKGROUND_CONGESTED = 256,     // the kernel writes back less eagerly
};

// What is asked of the kernel, where it can: reads and direct I/O side by side, directories looked
// up side by side, truncation as part of open, all locks, ACLs, file handles, and the umask told to
// us (a directory's default list takes its place). What is not: caching writes or symlinks (other
// nodes change them), attributes with directory entries (they cannot be lent), splice (no faster,
// see docs/internals/data-path.md).
static const unsigned features_wanted =
    FUSE_CAP_ASYNC_READ | FUSE_CAP_ASYNC_DIO | FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_ATOMIC_O_TRUNC |
    FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS | FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK |
    FUSE_CAP_IOCTL_DIR | FUSE_CAP_EXPORT_SUPPORT;

// --- threads ---------------------------------------------------------------------------------

// Threads start as requests come; each becomes a lane at its first READ or WRITE.
struct lane *fuse_server_lane(struct fuse_server *server)
{
    struct lane *lane = pthread_getspecific(server->lane_key);
    if (lane != NULL)
        return lane;
    uint32_t index = atomic_load(&server->lane_count);
    do {
        CHECK(index < FUSE_SERVER_LANES_MAX);
    } while (!atomic_compare_exchange_weak(&server->lane_count, &index, index + 1));
    lane = &server->lanes[index];
    if (lane_init(lane, &server->lane_volume) != 0)
        return NULL;
    char name[16];
    snprintf(name, sizeof(name), "lunfs-lane%u", index);
    pthread_setname_np(pthread_self(), name);
    pthread_setspecific(server->lane_key, lane);
    return lane;
}

static void *session_body(void *argument)
{
    struct fuse_server *server = argument;
    pthread_setname_np(pthread_self(), "lunfs-fuse");
    fuse_server_run_readers(server);
    fuse_async_stop(server->async);
    // Behind all that lanes forwarded: they are gone.
    environment_event_post(server->volume->environment, &server->ended_post);
    return NULL;
}

// --- called by libfuse on a lane's thread ----------------------------------------------------

// libfuse wants one; the requests come from fuse_server_threads.c.
static ssize_t read_request(int descriptor, void *buffer, size_t bytes, void *userdata)
{
    (void)userdata;
    return read(descriptor, buffer, bytes);
}

static ssize_t write_answer(int descriptor, struct iovec *parts, int count, void *userdata)
{
    struct fuse_server *server = userdata;
    if (count == 2)
        fuse_dialect_amend(&server->dialect, parts[0].iov_base, parts[0].iov_len, parts[1].iov_base,
                           parts[1].iov_len);
    return writev(descriptor, parts, count);
}

static void handle_init(void *userdata, struct fuse_conn_info *connection)
{
    struct fuse_server *server = userdata;
    connection->max_write = LANE_TRANSFER_BYTES_MAX;
    connection->max_readahead = LANE_TRANSFER_BYTES_MAX;
    connection->max_background = BACKGROUND_REQUESTS_MAX;
    connection->congestion_threshold = BACKGROUND_CONGESTED;
    connection->time_gran = 1;
    connection->want = connection->capable & features_wanted;
    fuse_server_note_kernel(server, connection->proto_minor);
    environment_event_post(server->volume->environment, &server->live_post);
}

static struct fuse_lowlevel_ops operations_table(void)
{
    struct fuse_lowlevel_ops operations = {.init = handle_init};
    fuse_server_add_names(&operations);
    fuse_server_add_attributes(&operations);
    fuse_server_add_directories(&operations);
    fuse_server_add_files(&operations);
    fuse_server_add_locks(&operations);
    fuse_server_add_protection(&operations);
    fuse_server_add_lanes(&operations);
    return operations;
}

static void lane_failed(void *context, int error)
{
    struct fuse_server *server = context;
    log_error(server->volume->log, 0, "%s: a data transfer failed: %s",
              server->volume->device->name, strerror(-error));
}

// --- posted to the core ----------------------------------------------------------------------

static void on_drain(struct environment_post *post)
{
    fuse_request_drain(
        (struct fuse_server *)((char *)post - offsetof(struct fuse_server, drain_post)));
}

static void on_live(struct environment_post *post)
{
    struct fuse_server *server =
        (struct fuse_server *)((char *)post - offsetof(struct fuse_server, live_post));
    if (!server->keeps_mount)
        fuse_server_begin_lending(server);
    if (server->is_successor && !server->keeps_mount)
        fuse_server_drop_all(server);
    server->config.live(server->config.context);
}

static void wind_down(void *argument)
{
    struct fuse_server *server = argument;
    struct fuse_handle *handle;
    server->is_stopping = true;
    wait_queue_wake_all(server->volume->scheduler, &server->commit_gap);
    fuse_server_end_lending(server);
    fuse_request_wake_gate(server);
    fuse_server_cancel_locks(server);
    while (atomic_load(&server->alive_count) > 0 || !fuse_server_locks_are_idle(server) ||
           server->recalls_waiting > 0)
        wait_queue_wait(server->volume->scheduler, &server->idle_waiters);
    if (server->keeps_mount) {
        server->config.released(server->config.context);
        operation_sync_volume(server->volume);
        fuse_handles_note_current_pages(server);
    }
    // Only after the release: this commit may wait for a stalled LUN.
    while (server->is_committing || fuse_deadlines_are_running(server) || server->is_retaking)
        wait_queue_wait(server->volume->scheduler, &server->idle_waiters);
    // After an abort, or for the next worker; the kernel releases every handle before it unmounts.
    for (size_t i = 0; (handle = LIST_FIRST(&server->handles)) != NULL; i++) {
        if (server->keeps_mount)
            fuse_handle_leave_open(server, handle);
        else
            fuse_handle_release(server, handle);
        coroutine_pause_in_loop(server->volume->scheduler, i);
    }
    environment_timer_disarm(server->volume->environment, &server->gate_timer);
    environment_timer_disarm(server->volume->environment, &server->patrol_timer);
    server->config.ended(server->config.context);
}

static void on_ended(struct environment_post *post)
{
    struct fuse_server *server =
        (struct fuse_server *)((char *)post - offsetof(struct fuse_server, ended_post));
    coroutine_start(server->volume->scheduler, "FUSE shutdown", wind_down, server);
}

// --- start and end ---------------------------------------------------------------------------

static int session_open(struct fuse_server *server)
{
    char name[] = "lunfsd";
    char *arguments[] = {name, NULL};
    struct fuse_args parsed = FUSE_ARGS_INIT(1, arguments);
    struct fuse_lowlevel_ops operations = operations_table();
    static const struct fuse_custom_io io = {.writev = write_answer, .read = read_request};
    server->session = fuse_session_new(&parsed, &operations, sizeof(operations), server);
    fuse_opt_free_args(&parsed);
    if (server->session == NULL)
        return -ENOMEM;
    CHECK(fuse_session_custom_io(server->session, &io, server->config.descriptor) == 0);
    return 0;
}

static void server_init(struct fuse_server *server, const struct fuse_server_config *config)
{
    struct volume *volume = config->volume;
    server->config = *config;
    server->config.descriptor = -1;
    server->volume = volume;
    server->state = config->state->state;
    server->budgets = fuse_budgets_new(volume, (uint32_t[]){FUSE_HANDLES_MAX, FUSE_STATE_LOCKS});
    server->held_locks = fuse_held_locks_new(server->state, server->budgets);
    fuse_deadlines_init(server);
    server->sweep_timer.fire = fuse_handles_sweep_timer;
    pthread_mutex_init(&server->readers_mutex, NULL);
    sem_init(&server->readers_stopped, 0, 0);
    sem_init(&server->reader_unparked, 0, 0);
    server->lane_volume = (struct lane_volume){
        .gate = volume->gate,
        .luns = config->luns,
        .writes = volume->writes,
        .sector_bytes = volume->device->sector_bytes,
        .core_retries = true,
        .failed = lane_failed,
        .context = server,
    };
    server->dialect.maps_direct = volume->options.keep_pages;
    server->drain_post.function = on_drain;
    server->live_post.function = on_live;
    server->ended_post.function = on_ended;
    server->gate_timer.fire = fuse_request_gate_timer;
    server->patrol_timer.fire = fuse_request_patrol_timer;
    LIST_INIT(&server->alive);
    LIST_INIT(&server->handles);
    wait_queue_init(&server->gate_waiters);
    wait_queue_init(&server->idle_waiters);
    wait_queue_init(&server->commit_gap);
    fuse_remains_init(&server->remains);
    fuse_server_recall_init(server);
    inode_table_watch_losses(volume->inodes, fuse_handles_note_loss, server);
    volume->held_pool = &server->held_pool;
    server->held_pool = (struct held_pool){
        .buffers = server->state->held_buffers,
        .count = FUSE_STATE_HELD_BUFFERS,
        .usable_count =
            MIN(volume->options.held_bytes / HELD_BUFFER_BYTES, (uint64_t)FUSE_STATE_HELD_BUFFERS),
    };
}

// Releases all but the threads and the mount.
static void server_deinit(struct fuse_server *server)
{
    inode_table_watch_losses(server->volume->inodes, NULL, NULL);
    server->volume->held_pool = NULL;
    fuse_server_recall_deinit(server);
    if (server->session != NULL)
        fuse_session_destroy(server->session); // closes the connection
    else if (server->config.descriptor >= 0)
        close(server->config.descriptor);
    for (uint32_t i = 0; i < atomic_load(&server->lane_count); i++) {
        if (server->lanes[i].bounce != NULL)
            lane_deinit(&server->lanes[i]);
    }
    if (server->buffers != NULL)
        io_buffers_free(server->buffers);
    pthread_key_delete(server->lane_key);
    pthread_key_delete(server->reader_key);
    pthread_mutex_destroy(&server->readers_mutex);
    sem_destroy(&server->readers_stopped);
    sem_destroy(&server->reader_unparked);
    fuse_async_free(server->async);
    fuse_held_locks_free(server->held_locks);
    fuse_budgets_free(server->budgets);
    free(server->handle_table);
    fuse_server_locks_deinit(server);
    fuse_remains_deinit(&server->remains);
    free(server->directory);
    free(server);
}

static int server_open(struct fuse_server *server)
{
    server->directory = strdup(server->config.directory);
    if (server->directory == NULL)
        return -ENOMEM;
    server->buffers = io_buffers_new();
    server->handle_table = calloc(FUSE_STATE_FILES, sizeof(struct fuse_handle *));
    server->async = fuse_async_new(server);
    if (server->buffers == NULL || server->handle_table == NULL || server->async == NULL ||
        fuse_server_locks_init(server) != 0)
        return -ENOMEM;
    return fuse_server_recall_start(server);
}

int fuse_server_new(const struct fuse_server_config *config, struct fuse_server **out)
{
    CHECK(config->lane_count > 0 && config->lane_count <= FUSE_SERVER_LANES_MAX);
    struct fuse_server *server = aligned_alloc(_Alignof(struct fuse_server), sizeof(*server));
    if (server == NULL)
        return -ENOMEM;
    memset(server, 0, sizeof(*server));
    CHECK(pthread_key_create(&server->lane_key, NULL) == 0 &&
          pthread_key_create(&server->reader_key, NULL) == 0);
    server_init(server, config);
    int result = server_open(server);
    if (result == 0)
        *out = server;
    else
        server_deinit(server);
    return result;
}

int fuse_server_start(struct fuse_server *server, int descriptor, uint32_t connection)
{
    server->config.descriptor = descriptor;
    server->config.connection = connection;
    int result = session_open(server);
    if (result != 0)
        return result;
    if (server->config.outlives_worker)
        operation_begin_intent_log(server->volume, &server->state->changes);
    server->volume->borrower = server->recall_thread_count > 0 ? &server->borrower : NULL;
    result = -pthread_create(&server->session_thread, NULL, session_body, server);
    server->has_started = result == 0;
    return result;
}

// An invalidation makes the kernel write dirty pages back, so the last one must end before the
// readers stop. The next worker invalidates whatever is cached in the meantime.
static void hand_over(void *argument)
{
    struct fuse_server *server = argument;
    fuse_server_drop_all(server);
    fuse_server_end_lending(server);
    while (server->recalls_waiting > 0)
        wait_queue_wait(server->volume->scheduler, &server->idle_waiters);
    fuse_server_stop_readers(server);
}

void fuse_server_hand_over(struct fuse_server *server)
{
    bool was_asked = server->keeps_mount || server->is_stopping;
    server->keeps_mount = true;
    if (volume_check(server->volume) != 0)
        fuse_server_stop_readers(server);
    else if (!was_asked)
        coroutine_start(server->volume->scheduler, "FUSE handover", hand_over, server);
}

void fuse_server_free(struct fuse_server *server)
{
    struct fuse_handle *handle;
    if (server->has_started)
        pthread_join(server->session_thread, NULL);
    while ((handle = LIST_FIRST(&server->handles)) != NULL) // resumed, and never served
        fuse_handle_leave_open(server, handle);
    environment_timer_disarm(server->volume->environment, &server->sweep_timer);
    server_deinit(server);
}

// --- looking in ------------------------------------------------------------------------------

uint32_t fuse_server_connection(const struct fuse_server *server)
{
    return server->config.connection;
}

static uint64_t get(const _Atomic uint64_t *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

void fuse_server_add_lane_counters(const struct lane_counters *lane,
                                   struct fuse_server_counters *sum)
{
    sum->lane_reads += get(&lane->reads);
    sum->lane_writes += get(&lane->writes);
    sum->lane_read_bytes += get(&lane->read_bytes);
    sum->lane_write_bytes += get(&lane->written_bytes);
    sum->lane_errors += get(&lane->errors);
}

void fuse_server_report_budgets(const struct fuse_server *server, struct json_object *rows)
{
    fuse_budgets_report(server->budgets, rows);
}

void fuse_server_counters(const struct fuse_server *server, struct fuse_server_counters *out)
{
    *out = (struct fuse_server_counters){
        .core_reads = get(&server->core_reads),
        .core_writes = get(&server->core_writes),
        .core_requests = get(&server->core_requests),
        .core_wakeups = get(&server->core_wakeups),
        .requests_alive = get(&server->alive_count),
        .requests_at_gate = get(&server->at_gate_count),
        .handles = get(&server->handle_count),
        .loans = get(&server->loan_count),
        .recalls = get(&server->recall_count),
        .epochs = get(&server->epoch_count),
    };
    for (uint32_t i = 0; i < FUSE_SERVER_LANES_MAX; i++)
        out->requests += get(&server->readers[i].request_count);
    for (uint32_t i = 0; i < atomic_load(&server->lane_count); i++)
        fuse_server_add_lane_counters(&server->lanes[i].counters, out);
    fuse_async_add_counters(server->async, out);
}

void fuse_server_visit_files(const struct fuse_server *server,
                             void (*visit)(void *context, uint64_t inode, int flags), void *context)
{
    const struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handles, link) {
        if (handle->file != NULL)
            visit(context, handle->inode, handle->flags);
    }
}

bool fuse_server_visit_files_step(const struct fuse_server *server, uint32_t step,
                                  void (*visit)(void *context, uint64_t inode, int flags),
                                  void *context)
{
    const struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handle_buckets[step], bucket_link) {
        if (handle->file != NULL)
            visit(context, handle->inode, handle->flags);
    }
    return step + 1 < FUSE_HANDLE_BUCKETS;
}

static struct request_wait wait_of(struct fuse_request *request)
{
    struct request_wait wait = {
        .operation = request->type->name,
        .cause = request->is_at_gate ? REQUEST_AT_GATE : REQUEST_IN_OPERATION,
        .inode = fuse_request_inode(request),
        .pid = request->pid,
        .coroutine = request->coroutine,
        .mark = &request->mark,
    };
    if (!request->is_at_gate)
        fuse_server_describe_lock_wait(request, &wait);
    return wait;
}

void fuse_server_visit_waits(struct fuse_server *server, request_wait_visit *visit, void *context)
{
    uint64_t boot_ns = environment_boot_ns(server->volume->environment);
    struct fuse_request *request;
    struct request_wait wait;
    LIST_FOREACH (request, &server->alive, alive) {
        wait = wait_of(request);
        if (!request->may_take_long)
            visit(context, &wait);
    }
    for (uint32_t i = 0; i < atomic_load(&server->lane_count); i++) {
        if (lane_wait_read(&server->lanes[i].wait, boot_ns, &wait))
            visit(context, &wait);
    }
    fuse_async_visit_waits(server->async, boot_ns, visit, context);
}
