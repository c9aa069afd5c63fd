// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_driver.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "fs/export/blockdev/blockdev_helper.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/export/ublk/ublk_control.h"
#include "fs/export/ublk/ublk_queue.h"

static int send_command(const struct blockdev_order *order, unsigned command, uint64_t value)
{
    return ublk_control_send(command, order->number, NULL, 0, value);
}

// Linux 6.12 notices a dead server that had taken all requests only when one of them times out.
// While the server lives, a timeout has no effect.
static void shorten_timeout(uint32_t number)
{
    TEXT(path, 64);
    text_add(&path, "/sys/block/ublkb%u/queue/io_timeout", number);
    CLEANUP_CLOSE int file = open(path.bytes, O_WRONLY | O_CLOEXEC);
    if (file >= 0)
        dprintf(file, "2000");
}

static int go_live(const struct blockdev_order *order, unsigned command)
{
    int result = send_command(order, command, (uint64_t)order->worker);
    if (result == 0)
        shorten_timeout(order->number);
    return result;
}

// A device that was never started cannot be recovered. Linux 6.12 answers EINVAL if a worker has
// died after this command and before its first fetch.
static int recover(const struct blockdev_order *order, const struct ublk_info *info)
{
    if (info->state == UBLK_STATE_DEAD) {
        ublk_control_remove(order->number);
        return -ENODEV;
    }
    int result = send_command(order, UBLK_START_RECOVERY, 0);
    return result == -EINVAL && info->state == UBLK_STATE_QUIESCED ? 0 : result;
}

static int obey(const struct blockdev_order *order, uint64_t label, struct blockdev_reply *reply)
{
    const struct ublk_disk disk = {label, order->size_bytes, order->is_read_only};
    struct ublk_info info = {0};
    int result = order->action == BLOCKDEV_DO_ADD ? ublk_control_add(&disk, &info)
                                                  : ublk_control_find(order->number, label, &info);
    if (result != 0)
        return result;
    reply->number = info.number;
    reply->features = info.features;
    reply->can_resize = (info.features & UBLK_FEATURE_UPDATE_SIZE) != 0;
    switch (order->action) {
    case BLOCKDEV_DO_START:
        return go_live(order, UBLK_START);
    case BLOCKDEV_DO_RECOVER:
        return recover(order, &info);
    case BLOCKDEV_DO_RESUME:
        return go_live(order, UBLK_END_RECOVERY);
    case BLOCKDEV_DO_RESIZE:
        return send_command(order, UBLK_UPDATE_SIZE, order->size_bytes >> UBLK_SECTOR_SHIFT);
    case BLOCKDEV_DO_REMOVE:
        return ublk_control_remove(order->number);
    default:
        return 0;
    }
}

const struct blockdev_driver ublk_driver = {.obey = obey, .start_queue = ublk_queue_start};
