// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/cache/cached_disk.h"

#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/memory.h"
#include "hypervisor/vm/log/vm_log.h"

static void on_answer(void *context, unsigned tag, bool is_good)
{
    write_cache_hear(&((struct cached_disk *)context)->cache, tag, is_good);
}

static void on_complete(void *context, unsigned tag, bool is_good)
{
    block_queues_complete(&((struct cached_disk *)context)->queues, tag, is_good);
}

// As the guest was told, because a standby may have to serve it before it has a back end.
static struct virtio_block_disk describe(const struct virtio_pci *device)
{
    uint64_t sectors;
    memcpy(&sectors, device->config + offsetof(struct virtio_blk_config, capacity),
           sizeof(sectors));
    return (struct virtio_block_disk){
        .size_bytes = sectors * VIRTIO_BLOCK_SECTOR_BYTES,
        .is_read_only = (device->offered >> VIRTIO_BLK_F_RO & 1) != 0,
        .lacks_discards = (device->offered >> VIRTIO_BLK_F_DISCARD & 1) == 0,
        .lacks_zeros = (device->offered >> VIRTIO_BLK_F_WRITE_ZEROES & 1) == 0};
}

struct cached_disk *cached_disk_new(struct virtio_pci *device, struct cache_image *image,
                                    const char *path)
{
    struct cached_disk *disk = memory_new(sizeof(*disk));
    struct block_queues *queues = &disk->queues;
    disk->path = path;
    queues->device = device;
    queues->image = image;
    queues->disk = describe(device);
    queues->news = epoll_create1(EPOLL_CLOEXEC);
    if (!vhost_user_driver_init(&disk->driver,
                                &(struct vhost_user_driver_wires){on_answer, disk, queues->news})) {
        cached_disk_free(disk);
        return NULL;
    }
    const struct write_cache_wires wires = {
        vhost_user_driver_storage(&disk->driver), device->gate, image, on_complete, NULL, disk};
    queues->storage = write_cache_init(&disk->cache, &wires);
    return disk;
}

void cached_disk_free(struct cached_disk *disk)
{
    if (disk == NULL)
        return;
    vhost_user_driver_deinit(&disk->driver);
    close(disk->queues.news);
    free(disk);
}

static void hear_back_end(struct cached_disk *disk)
{
    struct vhost_user_driver *driver = &disk->driver;
    bool was_connected = driver->socket >= 0, is_new = driver->features == 0;
    vhost_user_driver_work(driver);
    if (driver->socket < 0 && was_connected)
        vm_log("%s: the disk's back end disconnected; guest I/O waits until it returns",
               disk->path);
    if (driver->socket < 0 && vhost_user_driver_connect(driver, disk->path) && !is_new)
        vm_log("%s: the disk's back end reconnected", disk->path);
    if (driver->socket < 0 || driver->capacity_bytes == disk->queues.disk.size_bytes)
        return;
    uint64_t sectors = driver->capacity_bytes / VIRTIO_BLOCK_SECTOR_BYTES;
    disk->queues.disk.size_bytes = driver->capacity_bytes;
    virtio_pci_set_config(disk->queues.device, offsetof(struct virtio_blk_config, capacity),
                          &sectors, sizeof(sectors));
}

// One set of tags at a time, so that a guest that never stops asking leaves the lock to others.
void cached_disk_work(struct cached_disk *disk)
{
    struct epoll_event ignored[2 * CACHE_QUEUES];
    epoll_wait(disk->queues.news, ignored, 2 * CACHE_QUEUES, 0);
    hear_back_end(disk);
    block_queues_take(&disk->queues);
    bool may_have_more = !block_queues_can_take(&disk->queues);
    write_cache_work(&disk->cache);
    block_queues_publish(&disk->queues);
    if (may_have_more && block_queues_can_take(&disk->queues))
        vhost_user_driver_wake(&disk->driver);
}

// Those of a broken device end with its reset.
static bool has_open_requests(const struct cached_disk *disk)
{
    return (disk->queues.device->status & VIRTIO_CONFIG_S_NEEDS_RESET) == 0 &&
           cache_image_has_open_requests(disk->queues.image);
}

bool cached_disk_can_drain(const struct cached_disk *disk)
{
    return (disk->queues.overdue & disk->queues.busy) == 0 &&
           (disk->queues.started != 0 || !has_open_requests(disk));
}

bool cached_disk_drain(struct cached_disk *disk, bool drains)
{
    if (disk->queues.is_draining && !drains) {
        disk->queues.overdue = disk->queues.busy;
        vhost_user_driver_wake(&disk->driver);
    }
    disk->queues.is_draining = drains;
    return drains && disk->queues.busy == 0 && !has_open_requests(disk);
}
