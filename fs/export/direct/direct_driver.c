// SPDX-License-Identifier: Apache-2.0
#include "fs/export/direct/direct_driver.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "fs/export/blockdev/blockdev_helper.h"
#include "fs/export/blockdev/blockdev_node.h"
#include "fs/export/blockdev/blockdev_transport.h"
#include "fs/export/direct/direct_abi.h"
#include "fs/export/direct/direct_queue.h"

bool direct_driver_is_available(void)
{
    return access(DIRECT_CONTROL_PATH, F_OK) == 0;
}

bool direct_driver_is_outdated(void)
{
    return access("/sys/module/lunfs_direct", F_OK) == 0 &&
           access("/sys/module/lunfs_direct/version", F_OK) != 0;
}

static unsigned long command_of(enum blockdev_action action)
{
    switch (action) {
    case BLOCKDEV_DO_ADD:
        return DIRECT_ADD;
    case BLOCKDEV_DO_START:
        return DIRECT_START;
    case BLOCKDEV_DO_RESIZE:
        return DIRECT_RESIZE;
    case BLOCKDEV_DO_REMOVE:
        return DIRECT_REMOVE;
    default:
        return DIRECT_FIND;
    }
}

// A device that was never started has no users, and is made again.
static int recover(int control, struct direct_device *device)
{
    if ((device->flags & DIRECT_ATTACHED) != 0)
        return -EBUSY;
    if ((device->flags & DIRECT_STARTED) != 0)
        return 0;
    ioctl(control, DIRECT_REMOVE, device);
    return -ENODEV;
}

static int obey(const struct blockdev_order *order, uint64_t label, struct blockdev_reply *reply)
{
    struct direct_device device = {.label = label,
                                   .sectors = order->size_bytes / BLOCKDEV_SECTOR_BYTES,
                                   .number = order->number,
                                   .flags = order->is_read_only ? DIRECT_READ_ONLY : 0};
    CLEANUP_CLOSE int control = open(DIRECT_CONTROL_PATH, O_RDWR | O_CLOEXEC);
    if (control < 0)
        return errno == ENOENT ? -ENODEV : -errno;
    if (ioctl(control, command_of(order->action), &device) != 0)
        return -errno;
    reply->number = device.number;
    reply->can_resize = true;
    return order->action == BLOCKDEV_DO_RECOVER ? recover(control, &device) : 0;
}

static int count_users(uint32_t number)
{
    struct direct_use use = {.number = number};
    CLEANUP_CLOSE int control = open(DIRECT_CONTROL_PATH, O_RDWR | O_CLOEXEC);
    return control >= 0 && ioctl(control, DIRECT_COUNT_USERS, &use) == 0 ? (int)use.open_count
                                                                         : -errno;
}

const struct blockdev_driver direct_driver = {
    .obey = obey, .count_users = count_users, .start_queue = direct_queue_start};

static uint32_t number_of(const char *node)
{
    return (uint32_t)strtoul(node + strcspn(node, "0123456789"), NULL, 10);
}

int direct_driver_count_users(const char *node)
{
    uint32_t number = number_of(node);
    return strcmp(node, blockdev_node_of(BLOCKDEV_DIRECT, number).path) == 0 ? count_users(number)
                                                                             : -ENODEV;
}

// --- devices that no daemon serves ---------------------------------------------------------------

static int find_orphan(int control, const char *path, struct direct_device *device)
{
    CLEANUP_FREE char *real = realpath(path, NULL);
    if (real == NULL || control < 0)
        return -errno;
    *device = (struct direct_device){.number = number_of(real)};
    if (strcmp(real, blockdev_node_of(BLOCKDEV_DIRECT, device->number).path) != 0)
        return -ENODEV;
    if (ioctl(control, DIRECT_FIND, device) != 0)
        return -errno;
    return (device->flags & DIRECT_ATTACHED) != 0 ? -EBUSY : 0;
}

bool direct_driver_is_orphan(const char *path)
{
    struct direct_device device;
    CLEANUP_CLOSE int control = open(DIRECT_CONTROL_PATH, O_RDWR | O_CLOEXEC);
    return find_orphan(control, path, &device) == 0;
}

int direct_driver_remove_orphan(const char *path)
{
    struct direct_device device = {0};
    CLEANUP_CLOSE int control = open(DIRECT_CONTROL_PATH, O_RDWR | O_CLOEXEC);
    int result = find_orphan(control, path, &device);
    if (result != 0)
        return result;
    const struct blockdev_node node = blockdev_node_of(BLOCKDEV_DIRECT, device.number);
    blockdev_node_withdraw(&node, path);
    return ioctl(control, DIRECT_REMOVE, &device) == 0 ? 0 : -errno;
}
