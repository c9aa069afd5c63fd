// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_private.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/export/export_block.h"
#include "fs/export/export_core.h"
#include "fs/export/export_device.h"
#include "fs/export/export_jobs.h"
#include "fs/export/export_migration.h"
#include "fs/export/export_state.h"
#include "fs/export/queue/export_queue.h"
#include "fs/export/vhost/guest_fault.h"
#include "fs/export/vhost/vhost_handover.h"
#include "fs/export/vhost/vhost_server.h"
#include "fs/files/open_file.h"
#include "fs/lanes/io_buffers.h"
#include "fs/operations/operation.h"
#include "fs/protocol/run_lock.h"
#include "fs/volume/volume.h"

enum { BURST_MS_DEFAULT = 1000 };

#define OWN_KEY (UINT64_C(1) << 63) // no inode number has this bit

// --- from lanes and servers ----------------------------------------------------------------------

static void lane_failed(void *context, int error)
{
    struct exports *exports = context;
    log_error(exports->volume->log, 0, "%s: I/O error on an exported disk: %s",
              exports->volume->device->name, strerror(-error));
}

static void guest_broke(struct export_disk *disk, const char *why)
{
    struct export *export = (struct export *)disk;
    if (!export_is_block(&export->options)) // a block device's requests wait for the next worker
        vhost_server_cut(export->server, why);
}

static void tell_of_space(struct export_disk *disk)
{
    struct export *export = (struct export *)disk;
    if (!export_is_block(&export->options))
        vhost_server_tell_change(export->server);
}

static int end(struct export *export);

static void end_abandoned(void *argument)
{
    struct export *export = argument;
    struct volume *volume = export->exports->volume;
    log_notice(volume->log, "export %s: deleted because %s", export_name(&export->options),
               export_is_block(&export->options) ? "no program uses it"
                                                 : "its hypervisor has exited");
    export->keeps = volume_check(volume) != 0;
    export->offers = export->options.has_standby && !export->keeps;
    if (!export->keeps && export_is_foreign(&export->options))
        unlink(export->options.changes);
    end(export);
}

static void on_ended(struct environment_post *post)
{
    struct export *export = (struct export *)((char *)post - offsetof(struct export, ended_post));
    export->has_ended = true;
    if (export->is_abandoned && !export->is_ending) {
        export->is_ending = true;
        coroutine_start(export->exports->volume->scheduler, "export", end_abandoned, export);
    }
    wait_queue_wake_all(export->exports->volume->scheduler, &export->exports->ended);
}

static void server_ended(void *context, bool is_abandoned)
{
    struct export *export = context;
    export->is_abandoned = is_abandoned;
    environment_event_post(export->exports->volume->environment, &export->ended_post);
}

// --- lanes ---------------------------------------------------------------------------------------

static int start_lanes(struct exports *exports)
{
    long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    unsigned wanted = cpus < 1 ? 1 : cpus > EXPORT_LANES_MAX ? EXPORT_LANES_MAX : (unsigned)cpus;
    int result = guest_fault_catch();
    while (result == 0 && exports->lane_count < wanted) {
        result = export_lane_new(exports->lane_count, &exports->lanes[exports->lane_count]);
        if (result == 0)
            export_lane_count(exports->lanes[exports->lane_count++], exports->config.luns);
    }
    return exports->lane_count > 0 ? 0 : result;
}

// --- one export ----------------------------------------------------------------------------------

static struct export *find(const struct exports *exports, uint64_t inode)
{
    struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        if (export->options.inode == inode)
            return export;
    }
    return NULL;
}

// How many exports of the file have that socket, or any if it is NULL. `*found` is one of them.
static unsigned find_at(const struct exports *exports, uint64_t inode, const char *socket,
                        struct export **found)
{
    struct export *export;
    unsigned count = 0;
    LIST_FOREACH (export, &exports->all, link) {
        if (export->options.inode == inode &&
            (socket == NULL || strcmp(export->options.path, socket) == 0)) {
            *found = export;
            count++;
        }
    }
    return count;
}

bool export_has_server(const struct export *export)
{
    return export->server != NULL || (export->block != NULL && export_block_is_served(export));
}

struct export *exports_find_served(const struct exports *exports, uint64_t inode)
{
    struct export *export = find(exports, inode);
    return export != NULL && export_has_server(export) && !export->is_ending ? export : NULL;
}

// 0, or why it has not been offered. Until it is closed nobody else begins with its file.
static int export_free(struct export *export)
{
    struct exports *exports = export->exports;
    export_renewal_stop(export);
    for (unsigned i = 0; i < export_queue_count(export); i++) {
        if (export->queues[i] != NULL)
            export_queue_free(export->queues[i]);
        export->queues[i] = NULL; // exports_visit_waits can run while the close below waits
    }
    int result = export->migration != NULL ? export_migration_close(export) : export_close(export);
    LIST_REMOVE(export, link);
    free(export);
    export_shares_update(exports);
    wait_queue_wake_all(exports->volume->scheduler, &exports->ended);
    return result;
}

static void make_queue(struct export_disk *disk, unsigned index)
{
    struct export *export = (struct export *)disk;
    unsigned lane = (export->first_lane + index) % export->lane_count;
    struct export_queue *queue = export_queue_new(disk, export->exports->lanes[lane]);
    __atomic_store_n(&export->queues[index], queue, __ATOMIC_RELEASE);
}

static void make_disk(struct export *export)
{
    struct exports *exports = export->exports;
    struct export_disk *disk = &export->served.disk;
    disk->volume = &exports->lane_volume;
    disk->buffers = exports->buffers;
    if (export->served.device != NULL) {
        export_device_serve(export->served.device, disk);
    } else {
        if (export->migration == NULL)
            disk->pass = open_file_pass(export->served.core.file);
        disk->forward = export_core_forward;
        disk->is_settled = export_core_is_settled;
    }
    disk->broken = guest_broke;
    disk->space.changed = tell_of_space;
    disk->block.is_read_only = export->options.is_read_only;
    disk->block.queue_count = (uint16_t) export->options.queues;
    memcpy(disk->block.serial, export->options.serial, sizeof(disk->block.serial));
    atomic_store(&disk->space.is_waited_for, !export->options.fails_when_full);
    disk->limit.requests_per_s = export->options.requests_per_s;
    disk->limit.bytes_per_s = export->options.bytes_per_s;
    disk->limit.burst_ns =
        (export->options.burst_ms != 0 ? export->options.burst_ms : BURST_MS_DEFAULT) * 1000000;
    disk->make_queue = make_queue;
    export->first_lane = exports->next_lane++;
    export->lane_count = exports->lane_count;
}

static struct vhost_handover *find_inherited(const struct exports *exports, uint64_t inode)
{
    for (size_t i = 0; i < exports->inherited_count; i++) {
        if (exports->inherited[i].inode == inode)
            return &exports->inherited[i];
    }
    return NULL;
}

// The administrator may have used chown and chmod on the socket. True: that has changed the
// options.
static bool adopt_access(struct export_options *options, bool is_bound)
{
    const struct local_socket_access ours = {geteuid(), getegid(), 0600};
    const struct local_socket_access *known = options->has_access ? &options->access : &ours;
    struct local_socket_access found;
    if (!local_socket_find_access(options->path, is_bound, &found) ||
        (found.owner == known->owner && found.group == known->group && found.mode == known->mode))
        return false;
    options->access = found;
    options->has_access = true;
    return true;
}

// Before the socket is removed, for the worker that will make it again.
static void remember_access(struct export *export)
{
    if (adopt_access(&export->options, true))
        export_state_save(export->exports->run_id, &export->options, &export->claim);
}

static int start_server(struct export *export, bool resumes, const char **why)
{
    struct vhost_server_config config = {
        .disk = &export->served.disk,
        .queues = export->queues,
        .queue_count = export->options.queues,
        .path = export->options.path,
        .access = export->options.has_access ? &export->options.access : NULL,
        .lock = export->options.lock,
        .log = export->exports->volume->log,
        .inherited = resumes ? find_inherited(export->exports, export_key(&export->options)) : NULL,
        .ended = server_ended,
        .handle_event = export->migration != NULL ? export_migration_handle : NULL,
        .context = export,
    };
    int result = vhost_server_start(&config, &export->server);
    if (result != 0) {
        snprintf(export->exports->why, sizeof(export->exports->why),
                 "cannot create the socket %s: %s", config.path,
                 result == -ENOENT ? "its directory does not exist" : error_text(result));
        *why = export->exports->why;
    }
    return result;
}

static int start_block(struct export *export, bool resumes, const char **why)
{
    make_queue(&export->served.disk, 0);
    return export_block_start(export, resumes, server_ended, why);
}

static int start_socket(struct export *export, bool resumes, const char **why)
{
    int result = start_server(export, resumes, why);
    if (result == 0 && export->options.is_also_block) {
        make_queue(&export->served.disk, export->options.queues);
        export_block_start_beside(export);
    }
    return result;
}

static struct export *export_new(struct exports *exports, const struct export_options *options)
{
    struct export *export = memory_new(sizeof(*export));
    char suffix[32];
    export->exports = exports;
    export->options = *options;
    export->ended_post.function = on_ended;
    export->served.core.volume = exports->volume;
    export->served.core.name = export->options.file;
    if (exports->volume->options.read_only)
        export->options.is_read_only = true;
    if (export_has_block_device(options) && options->block_tag == 0)
        export->options.block_tag =
            (uint32_t)environment_random_u64(exports->volume->environment) | 1;
    if (export_is_block(options)) {
        export->options.queues = 1;
    } else if (options->path[0] == '\0') {
        snprintf(suffix, sizeof(suffix), ".%llu.disk", (unsigned long long)options->inode);
        run_path(exports->run_id, suffix, export->options.path);
    }
    return export;
}

// --- creating and deleting -----------------------------------------------------------------------

static bool writes_to_volume(const struct export_options *options)
{
    return !options->is_read_only && (options->inode & EXPORT_DEVICE) == 0;
}

static bool is_shareable(const struct export_options *options)
{
    return options->is_read_only && options->path[0] != '\0' && !export_is_block(options) &&
           !export_is_device(options);
}

// VMs of one node can share a CD image, each at its own socket.
static bool has_conflict(const struct exports *exports, const struct export_options *options)
{
    struct export *other = find(exports, options->inode);
    return other != NULL && (!is_shareable(options) || !is_shareable(&other->options) ||
                             find_at(exports, options->inode, options->path, &other) > 0);
}

static int check_options(const struct exports *exports, const struct export_options *options,
                         const char **why)
{
    if (options->queues == 0 || options->queues > EXPORT_QUEUES_MAX) {
        *why = "invalid number of queues: use 1 to 256";
        return -EINVAL;
    }
    if (export_is_device(options) && options->format != EXPORT_RAW) {
        *why = "a block device can be exported only with --format raw";
        return -EINVAL;
    }
    bool has_claim =
        !export_is_device(options) && !options->is_read_only && !exports->volume->options.read_only;
    if (!has_claim && (options->after != 0 || export_is_foreign(options))) {
        *why =
            "--generation and --foreign need a writable file, not a device or a read-only export";
        return -EINVAL;
    }
    if (options->has_no_image_lock && (!options->is_migratable || options->block[0] == '\0')) {
        *why = "--no-image-lock needs --block and --migratable";
        return -EINVAL;
    }
    if ((options->avoids_direct || options->is_transient) && !export_is_block(options)) {
        *why = options->avoids_direct ? "--no-direct needs --block" : "--transient needs --block";
        return -EINVAL;
    }
    if (options->is_also_block && (options->is_migratable || export_is_block(options))) {
        *why = "--also-block cannot be combined with --block or --migratable";
        return -EINVAL;
    }
    if (options->is_migratable &&
        (export_is_device(options) || export_is_foreign(options) || options->after != 0)) {
        *why = "--migratable cannot be combined with --device, --foreign or --generation";
        return -EINVAL;
    }
    if (has_conflict(exports, options)) {
        *why = "the disk is already exported on this node: see `lunfs export list`";
        return -EEXIST;
    }
    return export_is_block(options) ? export_block_check_options(options, why) : 0;
}

// An export is listed before it binds its socket, and opening its file can wait in between.
static bool is_socket_taken(const struct exports *exports, const char *path)
{
    const struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        if (!export->is_ending && strcmp(export->options.path, path) == 0)
            return true;
    }
    return local_socket_is_bound(path);
}

// The new socket replaces what is at its path. A VM that was using the path would reconnect to the
// wrong disk. A hypervisor that gives a lock file chooses its paths itself.
static int check_socket_path(const struct exports *exports, const struct export_options *options,
                             const char **why)
{
    struct stat found;
    if (options->path[0] == '\0')
        return 0;
    if (lstat(options->path, &found) == 0 && !S_ISSOCK(found.st_mode) && !S_ISLNK(found.st_mode))
        *why = "the path given with --socket exists and is not a socket: choose another";
    else if (options->lock[0] == '\0' && is_socket_taken(exports, options->path))
        *why = "the socket is in use by another export or program: choose another path";
    else
        return 0;
    return -EEXIST;
}

// What an earlier process served is not ours any more. After other errors the next mount tries
// again.
static bool is_lost(int result)
{
    return result == -EBUSY || result == -ENOENT || result == -ESTALE;
}

static void wait_for_server(struct export *export)
{
    while (!export->has_ended)
        wait_queue_wait(export->exports->volume->scheduler, &export->exports->ended);
}

// A device that stays, for whatever reason, keeps its claim and its state.
static int end_block(struct export *export, enum blockdev_fate fate)
{
    export->is_ending = export->served.core.is_ending = true;
    export_block_end(export, fate);
    wait_for_server(export);
    export->keeps = export_block_free(export) || fate == BLOCKDEV_KEEP_DEVICE;
    return export_free(export);
}

// `resumed`: the claim of a process before this one; NULL: a new disk.
static int create(struct exports *exports, const struct export_options *options,
                  const struct disk_claim *resumed, struct export_status *status, const char **why)
{
    int result = check_options(exports, options, why);
    if (result == 0 && resumed == NULL)
        result = check_socket_path(exports, options, why);
    if (result == 0 && exports->volume->options.read_only && writes_to_volume(options))
        result = -EROFS;
    if (result == 0)
        result = start_lanes(exports);
    if (result != 0)
        return result;
    struct export *export = export_new(exports, options);
    if (resumed != NULL) {
        export->claim = *resumed;
        if (!export_is_block(options))
            adopt_access(&export->options, false);
    } else if (find(exports, options->inode) != NULL) {
        export->options.own_key = environment_random_u64(exports->volume->environment) | OWN_KEY;
    }
    LIST_INSERT_HEAD(&exports->all, export, link); // nobody else begins with the file meanwhile
    result = options->is_migratable && !options->is_read_only
                 ? export_migration_open(export, resumed != NULL, why)
                 : export_open(export, resumed != NULL, why);
    if (result == 0) {
        make_disk(export);
        if (options->is_also_block)
            export_block_plan_beside(export, resumed != NULL);
        result = export_state_save(exports->run_id, &export->options, &export->claim);
    }
    if (result == 0)
        result =
            (export_is_block(options) ? start_block : start_socket)(export, resumed != NULL, why);
    if (result == 0 && resumed == NULL) // it has replaced that one's state
        export_retries_forget(
            export_retries_find(&exports->retries, options->inode,
                                export->options.own_key != 0 ? options->path : NULL));
    if (result == 0) {
        if (exports->config.needs_io_threshold != NULL)
            exports->config.needs_io_threshold(exports->config.context);
        export_shares_update(exports);
        export_renewal_start(export);
        export_get_status(export, status);
        return 0;
    }
    // A wish for an offer is repeated: what it has taken stays, and so does what an earlier one
    // left.
    export->keeps = resumed != NULL ? !is_lost(result) : options->after != 0 && result != -ESTALE;
    if (export->block != NULL)
        end_block(export, BLOCKDEV_REMOVE_DEVICE);
    else
        export_free(export);
    return result;
}

void exports_expect(struct exports *exports, uint64_t inode)
{
    if ((inode & EXPORT_DEVICE) == 0)
        operation_expect_claim(exports->volume, inode);
}

static bool is_same_request(const struct export *export, const struct export_options *options)
{
    return export != NULL && options->ticket != 0 && export->options.ticket == options->ticket;
}

// A caller that got no answer in time repeats its request with the same ticket.
static int create_block(struct exports *exports, const struct export_options *options,
                        struct export_status *status, const char **why)
{
    struct export_failure *failure = &exports->block_failure;
    const struct export *export = find(exports, options->inode);
    if (is_same_request(export, options) && !export_has_server(export))
        return -EALREADY;
    if (is_same_request(export, options)) {
        export_get_status(export, status);
        return 0;
    }
    if (options->ticket == 0 || failure->ticket != options->ticket) {
        int result = create(exports, options, NULL, status, why);
        if (result == 0)
            return 0;
        *failure = (struct export_failure){.ticket = options->ticket, .result = result};
        text_copy(failure->why, sizeof(failure->why), *why != NULL ? *why : error_text(result));
    }
    *why = failure->why;
    return failure->result;
}

// The standby asks many times a second, so it leaves the owner's locks alone as far as it can.
static int succeed(struct exports *exports, const struct export_options *options,
                   struct export_status *status, const char **why)
{
    uint8_t id[16];
    const struct export *export = find(exports, options->inode);
    if (export == NULL)
        return create(exports, options, NULL, status, why);
    export_choose_id(exports, options, id);
    if (!export_has_server(export)) {
        *why = "an earlier request is still waiting for the disk";
        return -EALREADY;
    }
    export_get_status(export, status);
    if (memcmp(id, export->claim.export_id, sizeof(id)) == 0)
        return 0;
    *why = "the disk is still exported on this node";
    return export->claim.generation > options->after ? -ESTALE : -EBUSY;
}

// Who takes a disk back need not know how far its offer came, nor his own last try.
int exports_create(struct exports *exports, const struct export_options *options,
                   struct export_status *status, const char **why)
{
    uint8_t id[16];
    const struct export *export;
    while ((export = find(exports, options->inode)) != NULL && export->is_ending)
        wait_queue_wait(exports->volume->scheduler, &exports->ended);
    if (export_is_block(options))
        return create_block(exports, options, status, why);
    if (options->after == 0)
        return create(exports, options, NULL, status, why);
    if (options->succeeds)
        return succeed(exports, options, status, why);
    exports_expect(exports, options->inode);
    int result = exports_offer(exports, options->inode, options->after);
    if (result != 0 && result != -ENOENT)
        return result;
    export = exports_find_served(exports, options->inode);
    if (export == NULL)
        return create(exports, options, NULL, status, why);
    export_choose_id(exports, options, id);
    export_get_status(export, status);
    return memcmp(id, export->claim.export_id, sizeof(id)) == 0 ? 0 : -ESTALE;
}

// What an earlier worker has left of an export that will not be restored.
static void remove_remains(const struct exports *exports, const struct export_options *options)
{
    if (export_has_block_device(options))
        export_block_abandon(exports, options);
    if (!export_is_block(options))
        unlink(options->path);
}

static void restore(struct exports *exports, const struct export_options *options,
                    const struct disk_claim *claim)
{
    struct export_status status;
    const char *why = NULL;
    int result = create(exports, options, claim, &status, &why);
    if (result == 0) {
        export_retries_forget(
            export_retries_find(&exports->retries, options->inode, options->path));
        log_notice(exports->volume->log, "export %s: restored for %s", export_name(options),
                   options->file);
        return;
    }
    why = why != NULL ? why : error_text(result);
    if (export_retries_note(&exports->retries, options, claim, is_lost(result), why))
        log_event(exports->volume->log, LOG_LEVEL_ERROR, 0, "export.unrestored",
                  "export %s: cannot restore the export of %s%s: %s", export_name(options),
                  options->file, is_lost(result) ? "" : " yet", why);
    if (is_lost(result))
        remove_remains(exports, options);
}

void exports_restore(struct exports *exports, int depot)
{
    struct vhost_handover taken;
    while (depot >= 0 && vhost_handover_take(depot, &taken)) {
        exports->inherited =
            memory_resize(exports->inherited, exports->inherited_count + 1, sizeof(taken));
        exports->inherited[exports->inherited_count++] = taken;
    }
    export_jobs_restore_all(exports, restore);
    while (exports->inherited_count > 0)
        vhost_handover_close(&exports->inherited[--exports->inherited_count]);
    free(exports->inherited);
    exports->inherited = NULL;
}

static int end(struct export *export)
{
    if (export_is_block(&export->options))
        return end_block(export, export->keeps ? BLOCKDEV_KEEP_DEVICE : BLOCKDEV_REMOVE_DEVICE);
    export->is_ending = export->served.core.is_ending = true;
    // A supervisor deletes an export to serve the disk from another file, perhaps one with space.
    if (export->keeps)
        remember_access(export);
    else if (export->options.lock[0] == '\0')
        atomic_store(&export->served.disk.space.is_waited_for, false);
    vhost_server_end(export->server);
    wait_for_server(export);
    if (export->block != NULL)
        export_block_end_beside(export);
    vhost_server_free(export->server);
    export->server = NULL;
    return export_free(export);
}

int exports_offer(struct exports *exports, uint64_t inode, uint64_t generation)
{
    struct export *export = exports_find_served(exports, inode);
    if (export == NULL || export->migration != NULL || export_is_block(&export->options) ||
        export->claim.node_id == 0 || export->claim.generation != generation)
        return -ENOENT;
    export->offers = true;
    return end(export);
}

// A claim of this node that nobody serves: the machine was restarted, or the file of its state
// lost.
static int end_claim(struct exports *exports, uint64_t inode)
{
    struct claim_wish wish = {.claim = {.node_id = exports->config.node_id, .export_id = {1}}};
    struct disk_claim found;
    struct open_file *file;
    int result = operation_get_claim(exports->volume, inode, &found);
    if (result != 0 || found.node_id != exports->config.node_id)
        return result != 0 ? result : -ENOENT;
    result = operation_open(exports->volume, inode, O_RDONLY, &file);
    if (result != 0)
        return result;
    result = operation_claim(exports->volume, file, &wish);
    if (result == 0)
        result = operation_end_claim(file, false);
    operation_release(exports->volume, file);
    return result;
}

// Its claim ends like any other that nobody serves.
static int delete_unrestored(struct exports *exports, struct export_unrestored *entry)
{
    uint64_t inode = entry->options.inode;
    bool was_lost = entry->is_lost, has_claim = writes_to_volume(&entry->options);
    CLEANUP_FREE struct export_options *options = memory_new(sizeof(*options));
    *options = entry->options;
    export_retries_forget(entry);
    if (was_lost)
        return 0;
    export_state_remove(exports->run_id, export_key(options));
    remove_remains(exports, options);
    int result = has_claim ? end_claim(exports, inode) : 0;
    return result == -ENOENT ? 0 : result;
}

static int delete_served(struct export *export)
{
    if (!export_has_server(export))
        return -ENOENT;
    if (export->is_ending)
        return -EALREADY;
    end(export);
    return 0;
}

int exports_delete(struct exports *exports, uint64_t inode, const char *socket)
{
    struct export *export = NULL;
    struct export_unrestored *unrestored;
    while ((unrestored = export_retries_find(&exports->retries, inode, socket)) != NULL &&
           unrestored->is_being_tried)
        wait_queue_wait(exports->volume->scheduler, &exports->ended);
    if (unrestored != NULL)
        return delete_unrestored(exports, unrestored);
    if (find_at(exports, inode, socket, &export) > 1)
        return -ENOTUNIQ;
    if (export == NULL && find(exports, inode) != NULL)
        return -ENOENT;
    if (export == NULL)
        return (inode & EXPORT_DEVICE) != 0 ? -ENOENT : end_claim(exports, inode);
    return delete_served(export);
}

int exports_delete_at_link(struct exports *exports, uint64_t inode, const char *link)
{
    struct export *export;
    struct export_unrestored *unrestored;
    while ((unrestored = export_retries_find_link(&exports->retries, inode, link)) != NULL &&
           unrestored->is_being_tried)
        wait_queue_wait(exports->volume->scheduler, &exports->ended);
    if (unrestored != NULL)
        return delete_unrestored(exports, unrestored);
    LIST_FOREACH (export, &exports->all, link) {
        if (export->options.inode == inode && strcmp(export->options.block, link) == 0)
            return delete_served(export);
    }
    return -ENOENT;
}

int exports_end_idle_claim(struct exports *exports, uint64_t inode)
{
    return (inode & EXPORT_DEVICE) != 0 || find(exports, inode) != NULL ||
                   export_retries_will_try(&exports->retries, inode)
               ? -ENOENT
               : end_claim(exports, inode);
}

void exports_fail(struct exports *exports)
{
    struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        export->served.core.is_ending = true;
        if (export->block != NULL && export_has_server(export))
            export_block_end(export, BLOCKDEV_KEEP_DEVICE);
        if (export->server == NULL)
            continue;
        remember_access(export);
        vhost_server_end(export->server);
    }
}

void exports_keep_all(struct exports *exports, int depot)
{
    exports->depot = depot;
    exports->keeps_all = true;
}

static void stop(struct export *export)
{
    struct exports *exports = export->exports;
    if (export_is_block(&export->options)) {
        bool keeps = exports->keeps_all || volume_check(exports->volume) != 0;
        end_block(export, keeps ? BLOCKDEV_KEEP_DEVICE : BLOCKDEV_KEEP_DEVICE_IF_OPEN);
        return;
    }
    export->keeps = exports->keeps_all || vhost_server_is_connected(export->server) ||
                    volume_check(exports->volume) != 0;
    export->offers = export->options.has_standby && !export->keeps;
    if (exports->keeps_all && volume_check(exports->volume) == 0)
        vhost_server_plan_handover(export->server, exports->depot, export_key(&export->options));
    end(export);
}

void exports_stop(struct exports *exports)
{
    export_retries_stop(&exports->retries);
    export_jobs_stop_all(exports, stop);
}

bool exports_may_write(const struct exports *exports)
{
    const struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        if (writes_to_volume(&export->options))
            return true;
    }
    return false;
}

// --- life ----------------------------------------------------------------------------------------

struct exports *exports_new(const struct exports_config *config)
{
    struct exports *exports = memory_new(sizeof(*exports));
    struct volume *volume = config->volume;
    exports->config = *config;
    exports->volume = volume;
    memcpy(exports->run_id, volume->geometry.uuid, sizeof(exports->run_id));
    exports->buffers = io_buffers_new();
    CHECK(exports->buffers != NULL);
    exports->lane_volume = (struct lane_volume){
        .gate = volume->gate,
        .luns = config->luns,
        .writes = volume->writes,
        .sector_bytes = volume->device->sector_bytes,
        .core_retries = true,
        .failed = lane_failed,
        .context = exports,
    };
    LIST_INIT(&exports->all);
    wait_queue_init(&exports->ended);
    export_retries_init(&exports->retries, exports, restore);
    return exports;
}

void exports_free(struct exports *exports)
{
    CHECK(LIST_EMPTY(&exports->all));
    export_retries_deinit(&exports->retries);
    for (unsigned i = 0; i < exports->lane_count; i++)
        export_lane_free(exports->lanes[i]);
    io_buffers_free(exports->buffers);
    free(exports);
}
