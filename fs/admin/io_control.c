// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/io_control.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/protocol/control_protocol.h"
#include "fs/volume/volume.h"

static const char attribute[] = "trusted.lunfs.io_threshold_ms"; // in decimal digits

struct io_control {
    struct volume *volume;
    void (*changed)(void *context, uint32_t threshold_ms);
    void *context;
    bool is_reading;
    bool is_stale; // it may have changed since the last read began
    struct wait_queue idle;
};

// The node keeps the lock until another one asks for it.
static int touch_superblock_lock(struct volume *volume, enum lock_mode mode)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result = cluster_lock_acquire(lock, mode, 0);
    if (result == 0)
        cluster_lock_release(lock, mode);
    cluster_lock_put(lock);
    return result;
}

int io_control_read(struct volume *volume, uint32_t *threshold_ms)
{
    char text[16] = "", *end;
    ssize_t length =
        operation_get_xattr(volume, volume->geometry.root_inode, attribute, text, sizeof(text) - 1);
    *threshold_ms = 0;
    if (length == -ENODATA)
        return 0;
    if (length < 0)
        return length == -ERANGE ? -EBADMSG : (int)length;
    unsigned long number = strtoul(text, &end, 10);
    if (length == 0 || end != text + length || number > CONTROL_IO_THRESHOLD_MS_MAX)
        return -EBADMSG;
    *threshold_ms = (uint32_t)number;
    return 0;
}

static int store(struct volume *volume, uint32_t threshold_ms)
{
    char text[16];
    int length = snprintf(text, sizeof(text), "%u", threshold_ms);
    uint64_t root = volume->geometry.root_inode;
    int result = threshold_ms != 0
                     ? operation_set_xattr(volume, root, attribute, text, (size_t)length, 0)
                     : operation_remove_xattr(volume, root, attribute);
    return result == 0 || result == -ENODATA ? operation_sync_volume(volume) : result;
}

int io_control_write(struct volume *volume, uint32_t threshold_ms)
{
    struct freeze_status frozen;
    freeze_status_get(volume->freeze, &frozen);
    if (frozen.state != FREEZE_NONE)
        return -EBUSY;
    int result = store(volume, threshold_ms);
    if (result == 0)
        result = touch_superblock_lock(volume, LOCK_EXCLUSIVE);
    if (result == 0 && volume->settings_changed != NULL) // this node gets no callback
        volume->settings_changed(volume->settings_context);
    return result;
}

static void read_until_current(void *argument)
{
    struct io_control *control = argument;
    struct volume *volume = control->volume;
    while (control->is_stale && volume_check(volume) == 0) {
        uint32_t threshold_ms = 0;
        control->is_stale = false;
        int result = touch_superblock_lock(volume, LOCK_SHARED);
        if (result == 0)
            result = io_control_read(volume, &threshold_ms);
        if (result != 0 && volume_check(volume) == 0)
            log_line(volume->log, LOG_LEVEL_WARNING, 0,
                     "cannot read the setting of I/O control (%s): it is off on this node until it "
                     "is set again with `lunfs io-control`",
                     error_text(result));
        control->changed(control->context, threshold_ms);
    }
    control->is_reading = false;
    wait_queue_wake_all(volume->scheduler, &control->idle);
}

static void read_again(void *context)
{
    struct io_control *control = context;
    control->is_stale = true;
    if (control->is_reading)
        return;
    control->is_reading = true;
    coroutine_start(control->volume->scheduler, "I/O control", read_until_current, control);
}

void io_control_follow(struct io_control *control)
{
    if (control->volume->settings_changed != NULL)
        return;
    control->volume->settings_changed = read_again;
    control->volume->settings_context = control;
    read_again(control);
}

struct io_control *io_control_new(struct volume *volume,
                                  void (*changed)(void *context, uint32_t threshold_ms),
                                  void *context)
{
    struct io_control *control = memory_new(sizeof(*control));
    *control = (struct io_control){.volume = volume, .changed = changed, .context = context};
    wait_queue_init(&control->idle);
    return control;
}

void io_control_free(struct io_control *control)
{
    control->volume->settings_changed = NULL;
    control->is_stale = false;
    while (control->is_reading)
        wait_queue_wait(control->volume->scheduler, &control->idle);
    free(control);
}
