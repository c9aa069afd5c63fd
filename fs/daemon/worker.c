// SPDX-License-Identifier: Apache-2.0
// One coroutine tells the life of a mount from top to bottom: open, join, start, serve, leave.
//
//   device ─► gate in front of it ─► volume (new) ─► cluster | solo | alone: slot, first view
//          ─► volume started ─► orphans ─► FUSE ─► live ... umount ─► volume stopped ─► left
#include "fs/daemon/worker.h"

#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/block/block_device_aio.h"
#include "base/block/write_log.h"
#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/admin/io_control.h"
#include "fs/admin/own_lun.h"
#include "fs/admin/scrubber.h"
#include "fs/admin/volume_luns.h"
#include "fs/admin/volume_start.h"
#include "fs/cache/cache.h"
#include "fs/cluster/cluster.h"
#include "fs/cluster/recovery.h"
#include "fs/cluster/solo.h"
#include "fs/control/control_server.h"
#include "fs/control/long_waits.h"
#include "fs/control/status.h"
#include "fs/control/status_query.h"
#include "fs/daemon/rejoin_watch.h"
#include "fs/daemon/startup_progress.h"
#include "fs/daemon/worker_events.h"
#include "fs/daemon/worker_luns.h"
#include "fs/daemon/worker_memory.h"
#include "fs/daemon/worker_mount.h"
#include "fs/daemon/worker_stamps.h"
#include "fs/daemon/write_barrier.h"
#include "fs/export/export.h"
#include "fs/files/inode_table.h"
#include "fs/fuse/fuse_server.h"
#include "fs/guard/guard.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/range_locks_dlm.h"
#include "fs/operations/file_job.h"
#include "fs/protocol/log_daemon.h"
#include "fs/protocol/run_lock.h"
#include "fs/protocol/startup.h"
#include "fs/volume/gated_device.h"
#include "fs/volume/io_retry.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

enum { DRAIN_POLL_NS = 20 * 1000 * 1000 };

// Remembers the last error line until the mount is live: it is what the user is told.
struct log_tap {
    struct log log; // first
    struct log *target;
    char last_error[240];
    int last_code; // of that line; 0: it has none
};

// Each request of a deep queue has one, and each lock of those that another node asks for at once.
enum { STACKS_KEPT = 256 };

struct worker {
    const struct worker_context *context;
    struct event_log log; // in front of `tap`
    struct log_tap tap;
    struct worker_events *events; // as long as there is a volume
    struct scheduler *scheduler;
    struct environment *environment;
    struct block_device *device;
    struct block_device *gated;
    struct block_device *recovery; // the gated device of journal replay
    struct environment_watch *device_watch;
    struct worker_luns luns; // behind the first one
    struct write_log writes; // to all of them
    struct io_retry retry;
    struct geometry geometry;
    struct lease_config lease;
    struct volume *volume;
    struct cluster *cluster;   // one of these three
    struct solo *solo;         //
    struct dlm_service *alone; //
    struct range_locks *range_locks;
    struct scrubber *scrubber;
    struct file_jobs *file_jobs;
    struct exports *exports;
    struct io_control *io_control;
    struct fuse_server *fuse; // once it serves
    struct worker_mount mount;
    struct control_server *control;
    struct status_source status;
    struct environment_post drained_post;
    atomic_flag drained_posted;
    struct wait_queue moved;
    bool is_live;
    bool fuse_ended;
    bool is_draining; // a coroutine waits for the last I/O after a failure
    int exit_code;
};

static void worker_moved(struct worker *worker)
{
    wait_queue_wake_all(worker->scheduler, &worker->moved);
}

// --- log -------------------------------------------------------------------------------------

static void tap_write(struct log *log, enum log_level level, int code, const char *line)
{
    struct log_tap *tap = (struct log_tap *)log;
    if (level == LOG_LEVEL_ERROR) {
        text_copy(tap->last_error, sizeof(tap->last_error), line);
        tap->last_code = code;
    }
    tap->target->write(tap->target, level, code, line);
}

static void tap_init(struct log_tap *tap, struct log *target)
{
    tap->target = target;
    tap->log = (struct log){.level_max = target->level_max, .write = tap_write};
}

// --- the device ------------------------------------------------------------------------------

static void device_ready(void *argument, unsigned what)
{
    struct worker *worker = argument;
    (void)what;
    block_device_aio_reap(worker->device);
}

// How long others must wait for our last writes, and we for theirs (rule 10).
static void set_lease(struct worker *worker)
{
    const struct mount_options *options = worker->context->options;
    const struct device_timeouts timeouts = worker->luns.timeouts;
    worker->lease =
        lease_config_of((uint64_t)options->lease_ms * 1000000, timeouts.io_max_ms * 1000000);
    worker->lease.beat_ns = (uint64_t)options->beat_ms * 1000000;
    worker->lease.is_unbounded = !worker->luns.allows_lease;
    worker->lease.stall_timeout_ns = (uint64_t)options->stall_timeout_ms * 1000000;
    log_notice(&worker->log.log,
               "%s: %s: %s, %s cache; heartbeat %u ms, lease %u ms, drift %llu ms, I/O at most "
               "%llu ms (%s)",
               worker->context->device->path, worker->context->device->stack.layers,
               worker->context->device->stack.limits,
               worker->device->has_volatile_cache ? "volatile" : "no volatile", options->beat_ms,
               options->lease_ms, (unsigned long long)worker->lease.drift_ns / 1000000,
               (unsigned long long)timeouts.io_max_ms,
               timeouts.is_bounded ? "bounded" : "not bounded");
    if (timeouts.io_max_ms > options->lease_ms && worker->luns.allows_lease)
        log_notice(&worker->log.log, "%s: a fence by lease would wait %llu s for this node's I/O",
                   worker->context->device->path, (unsigned long long)timeouts.io_max_ms / 1000);
}

// What lets the mount outlive a LUN that stalls or fails for a while (rules 47 and 49).
static int prepare_for_stalls(struct worker *worker)
{
    const struct mount_options *options = worker->context->options;
    worker->retry = (struct io_retry){
        .log = &worker->log.log,
        .name = worker->device->name,
        .gate = &worker->context->page->gate,
        .luns = block_device_aio_luns(worker->device),
        .timeout_ns = (uint64_t)options->stall_timeout_ms * 1000000,
    };
    gated_device_retry(worker->gated, &worker->retry);
    gated_device_retry(worker->recovery, &worker->retry);
    int result = write_barrier_start(worker->retry.gate, (uint64_t)options->lease_ms * 1000000,
                                     &worker->luns.barrier);
    if (result == 0)
        result = write_barrier_add(worker->luns.barrier, lun_map_first(worker->retry.luns));
    if (result != 0)
        log_error(&worker->log.log, 0, "%s: cannot set up the write barrier: %s",
                  worker->device->name, error_text(result));
    return result;
}

static int open_device(struct worker *worker)
{
    unsigned flags = worker->context->options->no_recovery ? BLOCK_DEVICE_READ_ONLY : 0;
    int result = block_device_aio_open(worker->context->device->path, flags, &worker->device);
    if (result != 0) {
        log_error(&worker->log.log, 0, "%s: %s", worker->context->device->path, error_text(result));
        return result;
    }
    block_device_aio_count(worker->device);
    worker->device_watch =
        environment_event_watch_fd(worker->environment, block_device_aio_event_fd(worker->device),
                                   ENVIRONMENT_READABLE, device_ready, worker);
    struct gate *gate = &worker->context->page->gate;
    worker->gated = gated_device_new(worker->device, gate, worker->environment, GATED_ORDINARY);
    worker->recovery = gated_device_new(worker->device, gate, worker->environment, GATED_RECOVERY);
    write_log_init(&worker->writes);
    worker->writes.read_cache =
        read_cache_new(worker_memory_plan(worker->context->options).read_bytes);
    gated_device_note_writes(worker->gated, &worker->writes);
    gated_device_note_writes(worker->recovery, &worker->writes);
    worker->luns = (struct worker_luns){
        .environment = worker->environment,
        .context = worker->context,
        .device = worker->device,
        .gated = worker->gated,
        .recovery = worker->recovery,
    };
    worker_luns_init(&worker->luns);
    return prepare_for_stalls(worker);
}

static void close_device(struct worker *worker)
{
    if (worker->device == NULL)
        return;
    worker_stamps_free(worker->luns.stamps);
    write_barrier_stop(worker->luns.barrier);
    block_device_close(worker->gated);
    block_device_close(worker->recovery);
    environment_event_unwatch(worker->device_watch);
    block_device_close(worker->device);
    read_cache_free(worker->writes.read_cache);
    write_log_deinit(&worker->writes);
}

// --- a failure while mounted -------------------------------------------------------------------

static struct dlm_service *locks_of(struct worker *worker)
{
    if (worker->cluster != NULL)
        return cluster_locks(worker->cluster);
    return worker->solo != NULL ? solo_locks(worker->solo) : worker->alone;
}

// Tells the guard when nothing of ours can reach the LUN any more: then the process may stay and
// answer EIO until it is unmounted; else it is killed before the lease ends.
static void drain(void *argument)
{
    struct worker *worker = argument;
    while (gated_device_in_flight(worker->gated) > 0 ||
           gated_device_in_flight(worker->recovery) > 0 || worker_events_is_busy(worker->events) ||
           worker_stamps_is_busy(worker->luns.stamps) ||
           (worker->cluster != NULL && cluster_is_writing(worker->cluster)) ||
           (worker->volume->inodes != NULL && !inode_table_is_drained(worker->volume->inodes)))
        environment_sleep(worker->environment, DRAIN_POLL_NS);
    atomic_store(&worker->context->page->is_drained, true);
    if (worker->cluster != NULL)
        cluster_volume_drained(worker->cluster);
    worker_mount_drained(&worker->mount);
    worker->is_draining = false;
    worker_moved(worker);
}

static void volume_failed(void *context, int error)
{
    struct worker *worker = context;
    if (worker->cluster != NULL)
        cluster_volume_failed(worker->cluster);
    if (worker->range_locks != NULL && !SABOTAGE(cluster_ranges_unanswered))
        dlm_service_range_fail(locks_of(worker), error);
    restart_hold_abandon(worker->volume->restart_hold);
    if (worker->is_draining)
        return;
    worker->is_draining = true;
    gated_device_gate_moved(worker->gated);
    gated_device_gate_moved(worker->recovery);
    worker_mount_fail(&worker->mount);
    if (worker->exports != NULL)
        exports_fail(worker->exports);
    volume_recall_routes(worker->volume);
    coroutine_start(worker->scheduler, "drain", drain, worker);
    worker_moved(worker);
}

// Waiting for the lease to run out would change nothing: it does not come back.
static void shut_out(void *context)
{
    struct worker *worker = context;
    if (worker->cluster != NULL)
        cluster_shut_out(worker->cluster);
    else if (worker->volume != NULL)
        volume_fail(worker->volume, -ERROR_SHUT_OUT, "I/O was refused");
}

static void member_ended(void *context, int error)
{
    (void)error;
    worker_moved(context);
}

// --- joining ---------------------------------------------------------------------------------

static int make_volume(struct worker *worker)
{
    const struct mount_options *options = worker->context->options;
    int result = volume_read_geometry(worker->device, worker->scheduler, &worker->log.log,
                                      &worker->geometry);
    if (result != 0) {
        log_error(&worker->log.log, error_is_check(result) ? -result : 0, "%s: %s",
                  worker->context->device->path, error_text(result));
        return result;
    }
    worker->volume = volume_new(&(struct volume_config){
        .environment = worker->environment,
        .device = worker->gated,
        .recovery_device = worker->recovery,
        .lun_access = &worker->luns.access,
        .writes = &worker->writes,
        .log = &worker->log.log,
        .gate = &worker->context->page->gate,
        .options =
            {
                .read_only = options->is_read_only,
                .no_recovery = options->no_recovery,
                .is_local = options->is_local,
                .discards =
                    options->discard == MOUNT_DISCARD_ASYNC ||
                    (options->discard == MOUNT_DISCARD_DEFAULT && worker->device->takes_discards),
                .strict_atime = options->atime == MOUNT_STRICTATIME,
                .no_atime = options->atime == MOUNT_NOATIME,
                .no_directory_atime = (options->mount_flags & MS_NODIRATIME) != 0,
                .cache_bytes = worker_memory_plan(options).metadata_bytes,
                .held_bytes = worker_memory_plan(options).held_bytes,
                .keep_pages = !options->is_direct && !options->no_recovery,
                .provisions_journal = true,
                .keep_names = options->keep_names,
            },
        .geometry = worker->geometry,
        .failed = volume_failed,
        .context = worker,
    });
    worker->events =
        worker_events_new(worker->volume, worker->device, &worker->log, worker->context->log);
    result = volume_luns_open(worker->volume, &worker->geometry);
    if (result != 0)
        return result;
    worker->luns.stamps = worker_stamps_new(worker->volume, block_device_aio_luns(worker->device));
    set_lease(worker);
    return 0;
}

static void node_named(void *context, uint32_t node_id, const char *name)
{
    struct worker *worker = context;
    log_daemon_set_node_name(worker->context->log, node_id, name);
}

static void query_received(void *context, struct dlm_node from, const uint8_t *bytes, size_t length)
{
    struct worker *worker = context;
    status_queries_receive(&worker->status, from, bytes, length);
}

static int join_cluster(struct worker *worker)
{
    struct cluster_config config = {
        .environment = worker->environment,
        .log = &worker->log.log,
        .volume = worker->volume,
        .device = worker->device,
        .gated_device = worker->gated,
        .luns = block_device_aio_luns(worker->device),
        .guard_socket = worker->context->guard_socket,
        .port = worker->context->options->port,
        .spare_ports =
            worker->context->options->has_port ? 0 : MOUNT_PORT_DEFAULT_LAST - MOUNT_PORT_DEFAULT,
        .network_grace_ns = (uint64_t)worker->context->options->network_grace_ms * 1000000,
        .two_node_grace_ns = worker->context->options->has_network_grace
                                 ? 0
                                 : (uint64_t)MOUNT_NETWORK_GRACE_MS_TWO_NODE * 1000000,
        .has_fence_command = worker->context->options->fence[0] != '\0',
        .allows_lease = worker->luns.allows_lease,
        .reservations =
            worker->luns.are_luns ? worker->context->options->reservations : RESERVATIONS_OFF,
        .is_multipath = worker->luns.timeouts.is_multipath,
        .command_ns = worker->luns.timeouts.command_ms * 1000000,
        .lease = worker->lease,
        .measured_io_ms = &worker->context->page->luns.io_max_ms,
        .stall_grace_ns = (uint64_t)worker->context->options->stall_grace_ms * 1000000,
        .keeps_fence_history = true,
        .context = worker,
        .ended = member_ended,
        .node_named = node_named,
        .query_received = query_received,
    };
    if (config.reservations != worker->context->options->reservations &&
        worker->context->device->stack.lun != 0)
        log_warning(&worker->log.log,
                    "%s: no persistent reservation: another device of the volume is not a whole "
                    "LUN (see lunfs info)",
                    worker->context->device->path);
    worker->cluster = cluster_new(&config);
    worker->status.cluster = worker->cluster; // whoever waits may ask what for
    return cluster_join(worker->cluster);
}

static int join_solo(struct worker *worker)
{
    struct solo_config config = {
        .environment = worker->environment,
        .log = &worker->log.log,
        .volume = worker->volume,
        .device = worker->device,
        .gated_device = worker->gated,
        .luns = block_device_aio_luns(worker->device),
        .guard_socket = worker->context->guard_socket,
        .lease = worker->lease,
        .measured_io_ms = &worker->context->page->luns.io_max_ms,
        .context = worker,
        .ended = member_ended,
    };
    if (worker->context->supervision != NULL)
        config.drained_incarnation =
            worker->context->supervision->state->state->drained_incarnation;
    worker->solo = solo_new(&config);
    worker->status.solo = worker->solo;
    return solo_join(worker->solo);
}

// Looks at what is there, however old it gets: no slot, no lease, nothing is written.
static int join_alone(struct worker *worker)
{
    struct gate *gate = &worker->context->page->gate;
    worker->alone = solo_locks_alone(worker->volume);
    atomic_store(&gate->lease_until_ns, UINT64_MAX);
    atomic_store(&gate->state, GATE_RUNNING);
    return 0;
}

static int join(struct worker *worker)
{
    if (worker->context->options->no_recovery)
        return join_alone(worker);
    if (worker->context->options->is_local)
        return join_solo(worker);
    return join_cluster(worker);
}

// What was begun is given back before anybody is told that it failed.
static void abandon_join(struct worker *worker)
{
    struct cluster *cluster = worker->cluster;
    struct solo *solo = worker->solo;
    worker->status.cluster = worker->cluster = NULL;
    worker->status.solo = worker->solo = NULL;
    if (cluster != NULL)
        cluster_abandon(cluster);
    if (solo != NULL)
        solo_abandon(solo);
}

// --- starting --------------------------------------------------------------------------------

static void drained_on_core(struct environment_post *post)
{
    struct worker *worker =
        (struct worker *)(void *)((char *)post - offsetof(struct worker, drained_post));
    atomic_flag_clear(&worker->drained_posted);
    if (worker->volume->inodes != NULL)
        inode_table_drained(worker->volume->inodes);
}

// Lanes' threads: several may drain before the core has looked once.
static void wake_core(void *context)
{
    struct worker *worker = context;
    if (!atomic_flag_test_and_set(&worker->drained_posted))
        environment_event_post(worker->environment, &worker->drained_post);
}

static bool node_is_gone(void *context, uint32_t node_id)
{
    const struct worker *worker = context;
    return worker->cluster != NULL && !cluster_sees_node(worker->cluster, node_id);
}

static void follow_io_control(void *context)
{
    struct worker *worker = context;
    io_control_follow(worker->io_control);
}

static void apply_io_control(void *context, uint32_t threshold_ms)
{
    struct worker *worker = context;
    if (worker->exports != NULL)
        exports_set_io_threshold(worker->exports, threshold_ms);
}

static int start_volume(struct worker *worker)
{
    uint32_t slot = 0;
    uint64_t incarnation = 1;
    uint32_t node_id = 1;
    if (worker->cluster != NULL) {
        slot = cluster_slot(worker->cluster);
        incarnation = cluster_incarnation(worker->cluster);
        node_id = cluster_node_id(worker->cluster);
    } else if (worker->solo != NULL) {
        slot = solo_slot(worker->solo);
        incarnation = solo_incarnation(worker->solo);
    }
    int result =
        volume_start(worker->volume, slot, incarnation, dlm_service_locks(locks_of(worker)));
    if (result == -ERROR_OLD_RELEASE)
        return result;
    if (result != 0) {
        log_error(&worker->log.log, error_is_check(result) ? -result : 0,
                  "%s: cannot open the journal of slot %u: %s", worker->context->device->path, slot,
                  error_text(result));
        return result;
    }
    worker_events_start(worker->events, worker->cluster);
    worker->drained_post.function = drained_on_core;
    inode_table_set_waker(worker->volume->inodes, wake_core, worker);
    gated_device_on_conflict(worker->gated, shut_out, worker);
    gated_device_on_conflict(worker->recovery, shut_out, worker);
    worker->range_locks = range_locks_dlm_new(locks_of(worker), node_id);
    restart_hold_new(worker->volume, worker->range_locks);
    worker->scrubber = scrubber_new(worker->volume);
    worker->status.locks = locks_of(worker);
    worker->status.scrubber = worker->scrubber;
    worker->file_jobs = file_jobs_new(worker->volume);
    worker->status.file_jobs = worker->file_jobs;
    worker->io_control = io_control_new(worker->volume, apply_io_control, worker);
    worker->exports = exports_new(&(struct exports_config){
        .volume = worker->volume,
        .luns = block_device_aio_luns(worker->device),
        .range_locks = worker->range_locks,
        .node_id = node_id,
        .is_gone = worker->cluster != NULL ? node_is_gone : NULL,
        .is_clustered = worker->cluster != NULL,
        .needs_io_threshold = follow_io_control,
        .context = worker,
        .rings = worker->context->rings,
        .block_helper = worker->context->block_socket,
    });
    worker->status.exports = worker->exports;
    status_queries_start(&worker->status);
    return 0;
}

// Whoever comes first finishes what all slots' last users left; else each its own slot's.
static void finish_orphans(struct worker *worker)
{
    bool is_first =
        worker->solo != NULL || (worker->cluster != NULL && cluster_is_founder(worker->cluster));
    if (worker->volume->journal == NULL)
        return;
    for (uint32_t slot = 0; slot < worker->volume->geometry.slot_count; slot++) {
        if (is_first || slot == worker->volume->slot)
            recovery_orphans(worker->volume, slot);
    }
}

static void fuse_is_live(void *context)
{
    struct worker *worker = context;
    worker->is_live = true;
    worker_mount_tell(&worker->mount, SUPERVISOR_LIVE);
    startup_send(worker->context->report_descriptor, MOUNT_EXIT_OK, "mounted");
    log_notice(&worker->log.log, "mounted %s in slot %u", worker->context->device->path,
               worker->volume->slot);
    worker_mount_note_join(&worker->mount);
}

static void fuse_has_ended(void *context)
{
    struct worker *worker = context;
    worker->fuse_ended = true;
    worker_moved(worker);
}

static void fuse_is_released(void *context)
{
    struct worker *worker = context;
    worker_mount_tell(&worker->mount, SUPERVISOR_RELEASED);
}

static int start_fuse(struct worker *worker)
{
    struct fuse_server_config config = {
        .volume = worker->volume,
        .range_locks = worker->range_locks,
        .luns = block_device_aio_luns(worker->device),
        .directory = worker->context->directory,
        .lane_count = worker_lane_count(worker->context->options),
        .live = fuse_is_live,
        .ended = fuse_has_ended,
        .released = fuse_is_released,
        .context = worker,
    };
    int result = worker_mount_start(&worker->mount, &config, worker->cluster, locks_of(worker));
    worker->fuse = worker->mount.server;
    if (result != 0) {
        log_error(&worker->log.log, 0, "cannot mount at %s: %s", worker->context->directory,
                  error_text(result));
        return result;
    }
    worker->status.fuse = worker->fuse;
    atomic_store(&worker->context->page->connection, fuse_server_connection(worker->fuse));
    return 0;
}

// The mount is good without it: only `lunfs` could not ask.
static void start_control(struct worker *worker)
{
    char path[RUN_PATH_BYTES];
    run_path(worker->geometry.uuid, CONTROL_SOCKET_SUFFIX, path);
    worker->status = (struct status_source){
        .volume = worker->volume,
        .device = worker->context->device->path,
        .stack = &worker->context->device->stack,
        .luns = &worker->context->page->luns,
        .lun_map = block_device_aio_luns(worker->device),
        .is_copy = worker_stamps_is_copy(worker->luns.stamps),
        .directory = worker->context->directory,
        .options = *worker->context->options,
        .log = worker->context->log,
        .events = worker_events_history(worker->events),
        .mount_state = worker->context->supervision != NULL
                           ? worker->context->supervision->state->state
                           : NULL,
    };
    wait_queue_init(&worker->status.restored);
    worker->status.own_lun =
        own_lun_new(&(struct own_lun_config){worker->volume, lun_map_first(worker->status.lun_map),
                                             status_query_has_own_lun, &worker->status});
    int result = control_server_start(
        &(struct control_server_config){
            .environment = worker->environment,
            .log = &worker->log.log,
            .path = path,
            .mount_point = worker->context->directory,
            .handle = status_handle,
            .context = &worker->status,
        },
        &worker->control);
    if (result != 0)
        log_warning(&worker->log.log, "cannot start the control socket %s: %s", path,
                    error_text(result));
}

// Now that nobody else can change it: a repair may have begun, and been cut off, since the first
// look. Who does not know a feature that is read-only compatible may read.
static int check_state(struct worker *worker)
{
    struct geometry now = {0};
    int result = volume_read_geometry(worker->device, worker->scheduler, &worker->log.log, &now);
    bool was_cut_off = result == 0 && (now.state & SUPERBLOCK_STATE_NEEDS_FSCK) != 0;
    if (was_cut_off && !worker->context->options->no_recovery)
        result = -ERROR_VOLUME_NEEDS_FSCK;
    if (result == 0 && memcmp(now.uuid, worker->geometry.uuid, sizeof(now.uuid)) != 0) {
        log_error(&worker->log.log, 0,
                  "%s: the volume's UUID changed during the mount: mount it again",
                  worker->context->device->path);
        return -EAGAIN;
    }
    if (result == 0 && volume_luns_open(worker->volume, &now) != 0)
        return -ERROR_LUN_MISSING;
    if (result == 0)
        volume_adopt(worker->volume, &now);
    bool has_unknown = (now.feature_ro_compat & ~FEATURE_RO_COMPAT_KNOWN) != 0;
    if (result == 0 && has_unknown && !worker->context->options->is_read_only)
        result = -ERROR_SUPERBLOCK_FEATURE;
    if (result != 0)
        log_error(&worker->log.log, error_is_check(result) ? -result : 0, "%s: %s",
                  worker->context->device->path, error_text(result));
    return result;
}

static int start(struct worker *worker)
{
    worker_luns_joined(&worker->luns, worker->cluster, worker->solo);
    int result = check_state(worker);
    if (result != 0)
        return result;
    result = start_volume(worker);
    if (result == 0 && worker->context->supervision != NULL)
        restart_hold_adopt(worker->volume->restart_hold,
                           &worker->context->supervision->state->state->restart);
    if (result == 0)
        result = worker_stamps_start(worker->luns.stamps, worker->range_locks);
    if (result != 0)
        return result;
    finish_orphans(worker);
    own_lun_start(worker->status.own_lun);
    result = volume_check(worker->volume);
    if (result == 0)
        result = start_fuse(worker);
    return result;
}

// --- the end ---------------------------------------------------------------------------------

static void wait_for_fuse(struct worker *worker)
{
    while (!worker->fuse_ended)
        wait_queue_wait(worker->scheduler, &worker->moved);
    worker->status.fuse = NULL;
    worker_mount_stop(&worker->mount);
    worker->fuse = NULL;
}

static void wait_for_drain(struct worker *worker)
{
    while (worker->is_draining)
        wait_queue_wait(worker->scheduler, &worker->moved);
}

// Before the volume: their files are open.
static void end_exports(struct worker *worker)
{
    worker->status.exports = NULL;
    if (worker->exports == NULL)
        return;
    if (worker->volume->is_restarting)
        exports_keep_all(worker->exports, worker->context->supervision->depot_entrance);
    exports_stop(worker->exports);
    exports_free(worker->exports);
    worker->exports = NULL;
    io_control_free(worker->io_control);
    worker->io_control = NULL;
}

static void leave(struct worker *worker)
{
    int result = 0;
    end_exports(worker);
    if (worker->is_live)
        worker_mount_note_leave(&worker->mount);
    worker_events_stop(worker->events);
    worker->status.scrubber = NULL;
    if (worker->scrubber != NULL)
        scrubber_stop(worker->scrubber);
    worker->status.file_jobs = NULL;
    if (worker->file_jobs != NULL)
        file_jobs_stop(worker->file_jobs);
    worker_stamps_stop(worker->luns.stamps);
    if (worker->cluster != NULL)
        cluster_volume_stops(worker->cluster);
    if (worker->volume->failure == 0 && worker->volume->inodes != NULL)
        result = volume_stop(worker->volume);
    if (result != 0 && worker->volume->failure == 0)
        volume_fail(worker->volume, result, "unmounting");
    wait_for_drain(worker);
    bool is_clean = worker->volume->failure == 0;
    if (!is_clean)
        volume_abandon(worker->volume);
    restart_hold_free(worker->volume->restart_hold);
    range_locks_dlm_free(worker->range_locks);
    worker->range_locks = NULL;
    scrubber_free(worker->scrubber);
    file_jobs_free(worker->file_jobs);
    if (worker->cluster != NULL && is_clean)
        result = cluster_leave(worker->cluster);
    else if (worker->cluster != NULL)
        cluster_abandon(worker->cluster);
    worker->status.cluster = worker->cluster = NULL;
    if (worker->solo != NULL && is_clean)
        result = solo_leave(worker->solo);
    else if (worker->solo != NULL)
        solo_abandon(worker->solo);
    if (worker->alone != NULL)
        dlm_service_free(worker->alone);
    if (!is_clean || result != 0)
        worker->exit_code = MOUNT_EXIT_FAILURE;
    else if (worker->is_live)
        log_notice(&worker->log.log, "left cleanly");
    if (worker->volume->is_restarting)
        worker->context->supervision->state->state->restart.has_left_cleanly =
            is_clean && result == 0;
}

static void report_failure(struct worker *worker, int result)
{
    const char *why =
        worker->tap.last_error[0] != '\0' ? worker->tap.last_error : error_text(result);
    bool was_fenced = result == -ERROR_NODE_EXPELLED || result == -ERROR_LEASE_LOST ||
                      result == -ERROR_LEASE_POISONED || result == -ERROR_SHUT_OUT;
    TEXT(code, 16);
    error_add_code(&code, worker->tap.last_code != 0 ? -worker->tap.last_code : result);
    startup_send(worker->context->report_descriptor,
                 was_fenced ? STARTUP_TRY_AGAIN : MOUNT_EXIT_FAILURE, "%s%s", code.bytes, why);
    worker->exit_code = MOUNT_EXIT_FAILURE;
}

static int join_watched(struct worker *worker)
{
    const struct supervision *supervision = worker->context->supervision;
    bool is_rejoin = supervision != NULL && supervision->is_mounted;
    struct rejoin_watch *watch =
        is_rejoin ? rejoin_watch_start(worker->environment, worker->device, &worker->status) : NULL;
    int result = join(worker);
    rejoin_watch_stop(watch);
    if (result == 0 || !is_rejoin)
        rejoin_watch_forget(worker->volume->geometry.uuid);
    return result;
}

static void live(void *argument)
{
    struct worker *worker = argument;
    struct long_waits *long_waits = NULL;
    int result = open_device(worker);
    if (result == 0)
        result = make_volume(worker);
    if (result == 0) {
        start_control(worker);
        struct startup_progress *progress =
            startup_progress_start(worker->environment, &worker->log.log, &worker->status,
                                   worker->context->report_descriptor);
        result = join_watched(worker);
        startup_progress_stop(progress);
    }
    if (result != 0)
        abandon_join(worker);
    else
        result = start(worker);
    if (result == 0) {
        const struct supervision *supervision = worker->context->supervision;
        long_waits = long_waits_new(&worker->status);
        exports_restore(worker->exports, supervision != NULL ? supervision->depot_exit : -1);
        restart_hold_end(worker->volume->restart_hold);
    }
    if (worker->status.volume != NULL)
        status_exports_restored(&worker->status);
    if (result == 0)
        wait_for_fuse(worker);
    else
        report_failure(worker, result);
    long_waits_free(long_waits);
    control_server_free(worker->control);
    own_lun_free(worker->status.own_lun);
    worker->status.own_lun = NULL;
    status_queries_stop(&worker->status);
    if (worker->volume != NULL) {
        leave(worker);
        worker_events_free(worker->events);
        volume_free(worker->volume);
    }
    close_device(worker);
    environment_event_stop(worker->environment);
}

int worker_run(const struct worker_context *context)
{
    struct worker *worker = calloc(1, sizeof(*worker));
    CHECK(worker != NULL);
    worker->context = context;
    int result = log_daemon_start(context->log);
    if (result != 0) {
        startup_send(context->report_descriptor, MOUNT_EXIT_SYSTEM, "cannot start a thread: %s",
                     error_text(result));
        free(worker);
        return MOUNT_EXIT_SYSTEM;
    }
    tap_init(&worker->tap, log_daemon_log(context->log));
    event_log_init(&worker->log, &worker->tap.log);
    // With fast bins, malloc merges all small blocks freed so far in one call: 30 ms after 100,000
    // files (rule P4).
    mallopt(M_MXFAST, 0);
    worker->scheduler = scheduler_new();
    scheduler_keep(worker->scheduler, STACKS_KEPT);
    worker->environment = environment_event_new(worker->scheduler);
    wait_queue_init(&worker->moved);
    worker_mount_init(&worker->mount, context, worker->environment);
    gate_init(&context->page->gate);
    coroutine_start(worker->scheduler, "mount", live, worker);
    environment_event_run(worker->environment);
    worker_mount_deinit(&worker->mount);
    environment_event_free(worker->environment);
    scheduler_free(worker->scheduler);
    int exit_code = worker->exit_code;
    free(worker);
    return exit_code;
}
