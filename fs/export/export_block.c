// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_block.h"

#include <assert.h>
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/block/lun_map.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/export/blockdev/blockdev_transport.h"
#include "fs/export/direct/direct_driver.h"
#include "fs/export/export_block_owner.h"
#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/export/ublk/ublk_driver.h"
#include "fs/export/ublk/ublk_ring.h"
#include "fs/lanes/pass_routes.h"
#include "fs/locks/lock_watch.h"
#include "fs/operations/claim_request.h"
#include "fs/volume/volume.h"

static_assert((int)EXPORT_LANES_MAX == (int)UBLK_RINGS_MAX, "each I/O thread has a ring");
static_assert((int)EXPORT_LINK_BYTES == (int)BLOCKDEV_LINK_BYTES, "the helper gets the whole link");

enum { MISSED_COUNT_MAX = 1000 };

struct export_block {
    struct blockdev_host host; // first
    struct export *export;
    struct blockdev_server *server;
    struct lock_watcher watcher;
    struct pass_routes routes;
    bool is_resumed, is_served, has_ended, has_had_routes;
    struct blockdev_report start; // its result is -EINPROGRESS until the server has reported
    int resize_result;
    struct environment_post ended_post; // sets `has_ended`, for a device beside a socket

    // The report that the server's thread waits for.
    struct environment_post post;
    sem_t handled;
    const struct blockdev_report *report;
    int result;
};

int export_block_check_options(const struct export_options *options, const char **why)
{
    if (options->block[0] != '/')
        *why = "the path given with --block must be absolute";
    else if (options->format != EXPORT_RAW)
        *why = "--block serves the file as raw bytes: use --format raw, or no --format";
    else if (options->path[0] != '\0' || options->lock[0] != '\0' || options->after != 0 ||
             export_is_device(options) || export_is_foreign(options))
        *why = "--block cannot be combined with --socket, --device, --foreign, --generation or "
               "--while-locked";
    else
        return 0;
    return -EINVAL;
}

static struct blockdev_order order_of(const struct export_options *options)
{
    struct blockdev_order order = {
        .kind = options->block_kind,
        .number = options->block_number,
        .tag = options->block_tag,
        .is_read_only = options->is_read_only,
        .access = options->has_access ? options->access : (struct local_socket_access){0, 0, 0600}};
    struct text link;
    text_init(&link, order.link, sizeof(order.link));
    text_add(&link, "%s%s", export_name(options),
             export_is_block(options) ? "" : EXPORT_LINK_SUFFIX);
    return order;
}

// --- reports -------------------------------------------------------------------------------------

static const char *explain_failure(const struct export_block *block)
{
    struct exports *exports = block->export->exports;
    const struct blockdev_order order = order_of(&block->export->options);
    int error = block->start.result;
    struct text why;
    text_init(&why, exports->why, sizeof(exports->why));
    if (block->start.is_of_link)
        text_add(&why, "cannot create the link %s: %s", order.link,
                 error == -ENOENT   ? "its directory does not exist"
                 : error == -EEXIST ? "the path exists: choose another, or remove it if no export "
                                      "uses it"
                                    : error_text(error));
    else if (error == -ERROR_OLD_RELEASE)
        text_add(&why, "LUNFS-%d: the loaded module lunfs_direct: %s", -error, error_text(error));
    else if (error == -ENOENT)
        text_add(&why, "LUNFS-%d: %s: the driver's devices are missing in /dev",
                 ERROR_NO_BLOCK_EXPORTS, error_text(-ERROR_NO_BLOCK_EXPORTS));
    else
        text_add(&why, "cannot start the block device: %s", error_text(error));
    return exports->why;
}

static bool is_nameless(const struct export *export)
{
    struct attributes found;
    int result = operation_get_attributes(export->exports->volume, export->options.inode, &found);
    return result == 0 ? found.stat.st_nlink == 0 : result == -ENOENT || result == -ESTALE;
}

// Whoever still has it open must get errors, and not wait for ever behind a socket that is served.
static void do_without_device(const struct export_block *block)
{
    const struct export *export = block->export;
    if (export->is_ending || export->served.core.is_ending)
        return;
    log_warning(export->exports->volume->log, "export %s: only its socket is served: %s",
                export->options.path, explain_failure(block));
    export_block_abandon(export->exports, &export->options);
}

static int handle_report(struct export_block *block, const struct blockdev_report *report)
{
    struct export *export = block->export;
    struct exports *exports = export->exports;
    switch (report->event) {
    case BLOCKDEV_ADDED:
        export->options.block_number = report->number;
        return export_state_save(exports->run_id, &export->options, &export->claim);
    case BLOCKDEV_STARTED:
        block->start = *report;
        if (report->result != 0 && export->options.is_also_block)
            do_without_device(block);
        else if (report->result != 0 && block->is_resumed && !export->is_ending)
            log_error(exports->volume->log, 0, "export %s: %s; delete the export",
                      export->options.block, explain_failure(block));
        break;
    case BLOCKDEV_RESIZED:
        if (report->size_bytes == export->served.disk.block.size_bytes)
            block->resize_result = report->result;
        break;
    case BLOCKDEV_NOT_REMOVED:
        log_error(exports->volume->log, 0, "export %s: cannot remove %s: %s",
                  export_name(&export->options),
                  blockdev_node_of(export->options.block_kind, report->number).path,
                  error_text(report->result));
        break;
    case BLOCKDEV_IS_NAMELESS:
        return is_nameless(export);
    default:
        return export_block_owner_handle(export, report);
    }
    wait_queue_wake_all(exports->volume->scheduler, &exports->ended);
    return 0;
}

static void handle_posted(void *argument)
{
    struct export_block *block = argument;
    block->result = handle_report(block, block->report);
    sem_post(&block->handled);
}

static void on_post(struct environment_post *post)
{
    struct export_block *block =
        (struct export_block *)((char *)post - offsetof(struct export_block, post));
    coroutine_start(block->export->exports->volume->scheduler, "export", handle_posted, block);
}

// On the server's thread.
static int post_report(struct blockdev_host *host, const struct blockdev_report *report)
{
    struct export_block *block = (struct export_block *)host;
    block->report = report;
    environment_event_post(block->export->exports->volume->environment, &block->post);
    while (sem_wait(&block->handled) != 0)
        continue; // a signal
    return block->result;
}

static void on_asked(struct lock_watcher *watcher)
{
    struct export_block *block =
        (struct export_block *)((char *)watcher - offsetof(struct export_block, watcher));
    blockdev_server_tell_wanted(block->server);
}

// --- the direct path -----------------------------------------------------------------------------

static bool has_file_as_lun(const struct lun_map *luns)
{
    for (uint32_t i = 0; i < luns->count; i++) {
        struct stat found;
        if (fstat(lun_map_descriptor(luns, i), &found) == 0 && !S_ISBLK(found.st_mode))
            return true;
    }
    return false;
}

// A file's grant has one holder (rule 64). A device that has the routes keeps them until it is
// freed.
static bool has_other_holder(const struct export *export)
{
    const struct export *other;
    LIST_FOREACH (other, &export->exports->all, link) {
        if (other != export && other->options.inode == export->options.inode &&
            other->block != NULL && other->block->has_had_routes)
            return true;
    }
    return false;
}

static const char *find_lasting_obstacle(const struct export *export)
{
    const struct export_options *options = &export->options;
    if (options->avoids_direct)
        return "it was created with --no-direct";
    if (options->block_kind != BLOCKDEV_DIRECT)
        return "the module lunfs_direct was not loaded when it was created";
    if (options->requests_per_s != 0 || options->bytes_per_s != 0)
        return "it has a limit";
    if (export->options.is_read_only && has_other_holder(export))
        return "another export of the file is on it";
    return share_pace_is_on(&export->served.disk.pace) ? "I/O control is on" : NULL;
}

void export_block_review_routes(struct export *export)
{
    bool is_off = find_lasting_obstacle(export) != NULL;
    export->block->has_had_routes |= !is_off;
    pass_routes_set_off(&export->block->routes, is_off);
}

void export_block_status(const struct export *export, struct export_status *status)
{
    const struct lane_volume *volume = &export->exports->lane_volume;
    status->direct_reads = atomic_load(&export->block->routes.reads);
    status->direct_writes = atomic_load(&export->block->routes.writes);
    status->direct_flushes = atomic_load(&export->block->routes.flushes);
    status->can_resize = export->block->start.can_resize;
    status->direct_obstacle = find_lasting_obstacle(export);
    if (status->direct_obstacle == NULL && volume->writes != NULL &&
        write_log_is_on(volume->writes))
        status->direct_obstacle = "a LUN is being removed or replaced";
    if (status->direct_obstacle == NULL && has_file_as_lun(volume->luns))
        status->direct_obstacle = "a LUN of the volume is a file";
    if (status->direct_obstacle == NULL && atomic_load(&export->served.disk.is_standby) &&
        !export->options.has_no_image_lock && atomic_load(&export->block->routes.needs_ownership))
        status->direct_obstacle = "it is in standby, and the loaded module is that of 0.4.0";
    if (status->direct_obstacle == NULL &&
        atomic_load(&export->block->routes.missed_count) >= MISSED_COUNT_MAX)
        status->direct_obstacle = "its last 1,000 reads and writes have all passed the daemon";
}

// --- life ----------------------------------------------------------------------------------------

static int start_server(struct export_block *block, void (*ended)(void *context, bool is_abandoned))
{
    struct export *export = block->export;
    const struct blockdev_server_config config = {
        .driver = export->options.block_kind == BLOCKDEV_DIRECT ? &direct_driver : &ublk_driver,
        .queue = {.requests = export->queues[export_queue_count(export) - 1],
                  .routes = &block->routes,
                  .spare = &export->exports->config.rings[export->first_lane % export->lane_count]},
        .helper = export->exports->config.block_helper,
        .device = order_of(&export->options),
        .resumes = export->options.block_number != EXPORT_NO_BLOCK_NUMBER,
        .is_migratable = export->migration != NULL,
        .has_no_image_lock = export->options.has_no_image_lock,
        .is_transient = export->options.is_transient,
        .writer = {export->options.writer, export->options.writer_uses_locks},
        .host = &block->host,
        .ended = ended,
        .context = export,
    };
    return blockdev_server_start(&config, &block->server);
}

static struct export_block *block_new(struct export *export, bool resumes)
{
    struct export_block *block = memory_new(sizeof(*block));
    block->host.handle = post_report;
    block->export = export;
    block->watcher.asked = on_asked;
    block->is_resumed = resumes;
    block->start.result = -EINPROGRESS;
    block->post.function = on_post;
    sem_init(&block->handled, 0, 0);
    pass_routes_init(&block->routes, &export->exports->lane_volume);
    pass_routes_set_off(&block->routes, true); // until export_block_review_routes
    return block;
}

static void block_free(struct export_block *block)
{
    sem_destroy(&block->handled);
    pass_routes_deinit(&block->routes);
    free(block);
}

int export_block_start(struct export *export, bool resumes,
                       void (*ended)(void *context, bool is_abandoned), const char **why)
{
    struct volume *volume = export->exports->volume;
    uint64_t size_bytes = export->served.disk.block.size_bytes;
    if (!resumes && (size_bytes == 0 || size_bytes % BLOCKDEV_SECTOR_BYTES != 0)) {
        *why = "a block device needs a file whose size is a multiple of 512 bytes, and not 0: "
               "extend the file with truncate, a qcow2 image to the size that it may grow to";
        return -EINVAL;
    }
    if (export->options.block_number == EXPORT_NO_BLOCK_NUMBER && !export->options.avoids_direct &&
        direct_driver_is_available())
        export->options.block_kind = BLOCKDEV_DIRECT;
    struct export_block *block = block_new(export, resumes);
    int result = start_server(block, ended);
    if (result != 0) {
        block_free(block);
        return result;
    }
    export->block = block;
    if (export->migration != NULL)
        operation_watch_claim(volume, export->options.inode, &block->watcher);
    if (resumes)
        return 0;
    while (block->start.result == -EINPROGRESS)
        wait_queue_wait(volume->scheduler, &export->exports->ended);
    if (block->start.result != 0)
        *why = explain_failure(block);
    block->is_served = block->start.result == 0;
    wait_queue_wake_all(volume->scheduler, &export->exports->ended);
    return block->start.result;
}

bool export_block_is_served(const struct export *export)
{
    return export_is_block(&export->options) &&
           (export->block->is_served || export->block->is_resumed);
}

const char *export_block_find_failure(const struct export *export)
{
    int result = export->block->start.result;
    return result != 0 && result != -EINPROGRESS ? explain_failure(export->block) : NULL;
}

void export_block_end(struct export *export, enum blockdev_fate fate)
{
    blockdev_server_end(export->block->server, fate);
}

bool export_block_free(struct export *export)
{
    if (export->migration != NULL)
        operation_watch_claim(export->exports->volume, export->options.inode, NULL);
    bool has_device = blockdev_server_free(export->block->server);
    block_free(export->block);
    export->block = NULL;
    return has_device;
}

void export_block_abandon(const struct exports *exports, const struct export_options *options)
{
    struct blockdev_order order = order_of(options);
    order.action = BLOCKDEV_DO_REMOVE;
    if (options->block_number != EXPORT_NO_BLOCK_NUMBER)
        blockdev_helper_tell(exports->config.block_helper, &order);
}

// --- beside a socket -----------------------------------------------------------------------------

// A hypervisor must not find the device of an earlier export, nor one that now has its number. A
// device that is recovered gets its link again.
void export_block_plan_beside(struct export *export, bool resumes)
{
    struct export_options *options = &export->options;
    const struct blockdev_order order = order_of(options);
    uint64_t size_bytes = export->served.disk.block.size_bytes;
    blockdev_node_forget_link(order.link);
    if (resumes)
        return;
    options->block_kind = BLOCKDEV_DIRECT;
    options->is_also_block = direct_driver_is_available() && options->format == EXPORT_RAW &&
                             export->served.device == NULL && size_bytes != 0 &&
                             size_bytes % BLOCKDEV_SECTOR_BYTES == 0;
}

static void on_ended_beside(struct environment_post *post)
{
    struct export_block *block =
        (struct export_block *)((char *)post - offsetof(struct export_block, ended_post));
    struct exports *exports = block->export->exports;
    block->has_ended = true;
    wait_queue_wake_all(exports->volume->scheduler, &exports->ended);
}

static void post_ended_beside(void *context, bool is_abandoned)
{
    struct export *export = context;
    (void)is_abandoned;
    environment_event_post(export->exports->volume->environment, &export->block->ended_post);
}

void export_block_start_beside(struct export *export)
{
    struct export_block *block =
        block_new(export, export->options.block_number != EXPORT_NO_BLOCK_NUMBER);
    block->ended_post.function = on_ended_beside;
    int result = start_server(block, post_ended_beside);
    if (result == 0) {
        export->block = block;
        return;
    }
    log_error(export->exports->volume->log, 0, "export %s: cannot serve its block device: %s",
              export->options.path, error_text(result));
    export_block_abandon(export->exports, &export->options);
    block_free(block);
}

// A hand-over must not wait for the kernel to remove a device. One that nobody serves has no
// routes.
void export_block_end_beside(struct export *export)
{
    struct exports *exports = export->exports;
    bool removes_later = export->offers && !export->keeps;
    export_block_end(export, export->keeps || removes_later ? BLOCKDEV_KEEP_DEVICE
                                                            : BLOCKDEV_REMOVE_DEVICE);
    while (!export->block->has_ended)
        wait_queue_wait(exports->volume->scheduler, &exports->ended);
    bool has_device = export_block_free(export);
    if (export->keeps || !has_device)
        return;
    const struct blockdev_order order = order_of(&export->options);
    blockdev_node_forget_link(order.link);
    export_block_abandon(exports, &export->options);
}

// --- size ----------------------------------------------------------------------------------------

int export_block_check_size(const struct export *export, uint64_t size_bytes)
{
    const struct blockdev_report *start = &export->block->start;
    if (start->result != 0)
        return start->result == -EINPROGRESS ? -EAGAIN : -EIO;
    if (!start->can_resize)
        return -ENOTTY;
    return size_bytes % BLOCKDEV_SECTOR_BYTES == 0 ? 0 : -EDOM;
}

void export_block_tell_size(struct export *export)
{
    export->block->resize_result = -EINPROGRESS;
    blockdev_server_tell_size(export->block->server);
}

int export_block_resize_result(const struct export *export)
{
    return export->block->resize_result;
}
