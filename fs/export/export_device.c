// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/block/lun_map.h"
#include "base/error.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/errand.h"
#include "fs/export/export_core.h"
#include "fs/export/export_foreign.h"
#include "fs/format/format_find.h"
#include "fs/lanes/pass.h"
#include "fs/volume/gate.h"
#include "fs/volume/volume.h"

// A thread that makes calls which block.
struct helper {
    struct export_device *device;
    pthread_t thread;
    pthread_mutex_t mutex; // of what follows
    pthread_cond_t wake;
    TAILQ_HEAD(, export_request) queued;
    bool is_started, must_end;
};

enum { HELPER_FLUSHES, HELPER_DISCARDS, HELPERS };

struct export_device {
    const struct export_core *core;
    struct block_device_opened opened;
    struct export_foreign *foreign; // NULL: it is none
    struct lun_map luns;            // the device alone
    struct lane_volume lane_volume;
    struct gate gate; // always open
    struct pass pass;
    struct helper helpers[HELPERS];
};

// --- requests that block -------------------------------------------------------------------------

// Zeros are written where the device cannot make them by itself.
static int make_zeros(const struct export_device *device, const struct virtio_block_request *block)
{
    static const int modes[] = {FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};
    for (int i = block->may_unmap ? 0 : 1; i < 2; i++) {
        if (fallocate(device->opened.fd, modes[i] | FALLOC_FL_KEEP_SIZE, (off_t)block->offset,
                      (off_t)block->length) == 0)
            return 0;
        if (errno != EOPNOTSUPP)
            break;
    }
    return -errno;
}

// For a guest it is a hint.
static int discard(const struct export_device *device, uint64_t offset, uint64_t length)
{
    int result = block_device_discard(&device->opened, offset, length);
    return result == -EOPNOTSUPP ? 0 : result;
}

static int64_t run(const struct export_device *device, const struct export_request *request)
{
    const struct virtio_block_request *block = &request->block;
    uint64_t offset = block->offset + request->done;
    int fd = device->opened.fd, result = 0;
    if (device->foreign != NULL)
        return export_foreign_run(device->foreign, request);
    if (block->kind == VIRTIO_BLOCK_READ)
        result = block_device_pread(fd, request->buffer, request->step_bytes, offset);
    else if (block->kind == VIRTIO_BLOCK_WRITE)
        result = block_device_pwrite(fd, request->buffer, request->step_bytes, offset);
    else if (block->kind == VIRTIO_BLOCK_FLUSH)
        return block_device_sync(fd);
    else if (block->length > 0 && block->kind == VIRTIO_BLOCK_DISCARD)
        return discard(device, offset, block->length);
    else if (block->length > 0)
        return make_zeros(device, block);
    return result < 0 ? result : (int64_t)request->step_bytes;
}

static struct export_request *next(struct helper *helper)
{
    pthread_mutex_lock(&helper->mutex);
    while (TAILQ_EMPTY(&helper->queued) && !helper->must_end)
        pthread_cond_wait(&helper->wake, &helper->mutex);
    struct export_request *request = TAILQ_FIRST(&helper->queued);
    if (request != NULL)
        TAILQ_REMOVE(&helper->queued, request, waiting);
    pthread_mutex_unlock(&helper->mutex);
    return request;
}

static void *help(void *argument)
{
    struct helper *helper = argument;
    struct export_request *request;
    pthread_setname_np(pthread_self(), "lunfs-device");
    while ((request = next(helper)) != NULL) {
        request->result = run(helper->device, request);
        export_core_tell_space(request);
        export_request_return(request);
    }
    return NULL;
}

static void forward(struct export_request *request)
{
    struct export_served *served = (struct export_served *)request->disk;
    struct export_device *device = served->device;
    bool is_slow =
        request->block.kind == VIRTIO_BLOCK_DISCARD || request->block.kind == VIRTIO_BLOCK_ZERO;
    struct helper *helper =
        &device->helpers[is_slow && device->foreign == NULL ? HELPER_DISCARDS : HELPER_FLUSHES];
    atomic_fetch_add_explicit(&served->core.requests, 1, memory_order_relaxed);
    pthread_mutex_lock(&helper->mutex);
    TAILQ_INSERT_TAIL(&helper->queued, request, waiting);
    pthread_cond_signal(&helper->wake);
    pthread_mutex_unlock(&helper->mutex);
}

static int start_helpers(struct export_device *device)
{
    int result = 0;
    for (int i = 0; i < HELPERS && result == 0; i++) {
        struct helper *helper = &device->helpers[i];
        helper->device = device;
        TAILQ_INIT(&helper->queued);
        pthread_mutex_init(&helper->mutex, NULL);
        pthread_cond_init(&helper->wake, NULL);
        result = -pthread_create(&helper->thread, NULL, help, helper);
        helper->is_started = result == 0;
    }
    return result;
}

static void stop_helper(struct helper *helper)
{
    pthread_mutex_lock(&helper->mutex);
    helper->must_end = true;
    pthread_cond_signal(&helper->wake);
    pthread_mutex_unlock(&helper->mutex);
    pthread_join(helper->thread, NULL);
    pthread_cond_destroy(&helper->wake);
    pthread_mutex_destroy(&helper->mutex);
}

// --- life ----------------------------------------------------------------------------------------

// A damaged volume, and one of a newer lunfs, is one as well.
static int check_content(const char *path, const char **why)
{
    struct block_device *content;
    struct format_superblock_finding finding;
    int result = block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                                        &content);
    if (result != 0)
        return result;
    result = format_superblock_find(content, NULL, &finding);
    block_device_close(content);
    if (result == -ERROR_SUPERBLOCK_NONE)
        return 0;
    if (result != 0 && !error_is_check(result))
        return result;
    *why = "the device holds a lunfs volume";
    return -EBUSY;
}

struct opening {
    struct export_device *device;
    const struct export_device_wish *wish;
    const char *why;
};

static int hold_device(struct opening *opening)
{
    const struct export_device_wish *wish = opening->wish;
    struct block_device_opened *opened = &opening->device->opened;
    unsigned flags = BLOCK_DEVICE_EXCLUSIVE | (wish->is_read_only ? BLOCK_DEVICE_READ_ONLY : 0);
    int result = block_device_open_path(wish->path, flags, opened);
    if (result == -EBUSY)
        opening->why = "the device is mounted or otherwise in use";
    else if (result == 0 && !wish->is_resumed)
        result = check_content(wish->path, &opening->why);
    return result;
}

static int open_own(void *argument)
{
    struct opening *opening = argument;
    int result = hold_device(opening);
    bool is_another = opening->device->opened.disk_sequence != opening->wish->sequence;
    return result == 0 && opening->wish->is_resumed && is_another ? -ESTALE : result;
}

static int open_foreign(void *argument)
{
    struct opening *opening = argument;
    struct export_device *device = opening->device;
    struct stat found;
    int result = stat(opening->wish->path, &found) == 0 ? 0 : -errno;
    bool is_device = result == 0 && S_ISBLK(found.st_mode);
    if (is_device)
        result = hold_device(opening);
    else if (result == 0 && !S_ISREG(found.st_mode))
        result = -ENOTBLK;
    else if (result == 0 && !opening->wish->is_resumed)
        result = check_content(opening->wish->path, &opening->why);
    if (result != 0)
        return result;
    if (device->opened.sector_bytes > 512) {
        opening->why =
            "the device has 4096-byte sectors, but a raw disk on the volume has 512-byte sectors";
        return -EINVAL;
    }
    return export_foreign_open(opening->wish,
                               is_device ? device->opened.disk_sequence : found.st_ino,
                               &device->foreign, &opening->why);
}

static int close_now(void *argument)
{
    struct export_device *device = argument;
    for (int i = 0; i < HELPERS; i++) {
        if (device->helpers[i].is_started)
            stop_helper(&device->helpers[i]);
    }
    int result = export_foreign_close(device->foreign);
    if (result != 0)
        log_error(device->core->volume->log, 0,
                  "%s: cannot flush the disk, so the last writes may be lost: %s",
                  device->core->name, error_text(result));
    if (device->opened.fd >= 0)
        close(device->opened.fd);
    return 0;
}

static void refused(void *context, int error)
{
    const struct export_device *device = context;
    log_error(device->core->volume->log, 0, "%s: I/O error on an exported device: %s",
              device->core->name, strerror(-error));
}

static void drained(struct pass *pass)
{
    (void)pass;
}

// All of it is written, and the bytes of the device are those of the disk.
static void publish(struct export_device *device)
{
    uint64_t size = device->opened.size_bytes;
    struct pass_extent whole = {.block_count = size / BLOCK_BYTES};
    pass_publish(&device->pass, PASS_READ | PASS_WRITE, size, &whole, whole.block_count > 0);
}

static const char *explain(int result, const char *otherwise)
{
    if (result == -EACCES)
        return "permission denied, because lunfsd cannot override file permissions: make root the "
               "owner of the disk, and allow it to search the directories above";
    return result == -ENOTBLK ? "the disk is neither a regular file nor a block device" : otherwise;
}

int export_device_open(const struct export_core *core, const struct export_device_wish *wish,
                       struct export_device **out, const char **why)
{
    struct export_device *device = memory_new(sizeof(*device));
    struct opening opening = {.device = device, .wish = wish};
    device->core = core;
    device->opened.fd = -1;
    pass_init(&device->pass, drained, NULL);
    atomic_store(&device->gate.state, GATE_RUNNING);
    atomic_store(&device->gate.lease_until_ns, UINT64_MAX);
    int result = errand_run(core->volume->environment,
                            wish->changes != NULL ? open_foreign : open_own, &opening);
    if (result == 0)
        result = start_helpers(device);
    if (result != 0) {
        *why = explain(result, opening.why);
        export_device_close(device);
        return result;
    }
    if (device->foreign == NULL)
        publish(device);
    *out = device;
    return 0;
}

void export_device_close(struct export_device *device)
{
    if (errand_run(device->core->volume->environment, close_now, device) != 0)
        close_now(device); // no thread can be had: the core waits itself
    pass_deinit(&device->pass);
    free(device);
}

uint64_t export_device_sequence(const struct export_device *device)
{
    return device->opened.disk_sequence;
}

void export_device_serve(struct export_device *device, struct export_disk *disk)
{
    const struct block_device_opened *opened = &device->opened;
    lun_map_init(&device->luns, opened->fd);
    device->lane_volume = (struct lane_volume){
        .gate = &device->gate,
        .luns = &device->luns,
        .sector_bytes = opened->sector_bytes,
        .failed = refused,
        .context = device,
    };
    disk->volume = &device->lane_volume;
    disk->pass = &device->pass;
    disk->forward = forward;
    disk->space.is_of_lun = true;
    if (device->foreign != NULL) {
        export_foreign_describe(device->foreign, &disk->block);
        return;
    }
    disk->block.size_bytes = opened->size_bytes;
    disk->block.sector_bytes = opened->sector_bytes;
    disk->block.lacks_discards = opened->is_block_device && !opened->takes_discards;
    disk->block.lacks_zeros = opened->is_block_device && !opened->makes_zeros;
}

int export_device_grow(struct export_device *device, uint64_t size_bytes)
{
    if (size_bytes > block_device_size(&device->opened))
        return -ENOSPC;
    device->opened.size_bytes = size_bytes;
    publish(device);
    return 0;
}
