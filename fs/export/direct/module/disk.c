// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The devices /dev/lunfsN. They have a major number of their own, which LVM does not scan, no
// partitions, and no ioctls that could reach a LUN.
#include <linux/module.h>
#include <linux/slab.h>
#include <linux/version.h>
#include <linux/xarray.h>

#include "lunfs_direct.h"

enum { BLOCK_BYTES = 4096, RANGE_SECTORS_MAX = 1 << 22 };

static int major;
static DEFINE_MUTEX(disks_mutex);
// A removed disk keeps its number, with a NULL entry, for as long as a program has it open.
static DEFINE_XARRAY_ALLOC(disks);

int disks_init(void)
{
    major = register_blkdev(0, "lunfs");
    return major < 0 ? major : 0;
}

void disks_exit(void)
{
    unregister_blkdev(major, "lunfs");
    xa_destroy(&disks);
}

static void free_disk(struct kref *references)
{
    struct disk *disk = container_of(references, struct disk, references);
    xa_erase(&disks, disk->number);
    transfers_exit(disk);
    put_pid(disk->writer);
    kfree(disk);
    module_put(THIS_MODULE);
}

void disk_put(struct disk *disk)
{
    kref_put(&disk->references, free_disk);
}

struct disk *disk_get(u32 number)
{
    mutex_lock(&disks_mutex);
    struct disk *disk = xa_load(&disks, number);
    if (disk != NULL)
        kref_get(&disk->references);
    mutex_unlock(&disks_mutex);
    return disk;
}

// --- the gendisk ---------------------------------------------------------------------------------

static void on_gendisk_freed(struct gendisk *gendisk)
{
    disk_put(gendisk->private_data);
}

// The file may have been written elsewhere. The kernel drops the cache only at the last close,
// which a loop device on top puts off for good.
#if LINUX_VERSION_CODE >= KERNEL_VERSION(6, 5, 0)
static int on_opened(struct gendisk *gendisk, blk_mode_t mode)
{
    invalidate_bdev(gendisk->part0);
    return 0;
}
#else
static int on_opened(struct block_device *device, fmode_t mode)
{
    invalidate_bdev(device);
    return 0;
}
#endif

static const struct block_device_operations operations = {
    .owner = THIS_MODULE,
    .open = on_opened,
    .submit_bio = transfer_submit,
    .free_disk = on_gendisk_freed,
};

// The cache is volatile on every LUN, because a flush also commits the extents of first writes. The
// pages of a write must not change, because a LUN may checksum them. A sender that must not wait is
// accepted, or io_uring would hand each request to a thread.
#if LINUX_VERSION_CODE >= KERNEL_VERSION(6, 11, 0)
static struct gendisk *new_gendisk(void)
{
    struct queue_limits limits = {
        .physical_block_size = BLOCK_BYTES,
        .io_min = BLOCK_BYTES,
        .max_hw_sectors = DIRECT_REQUEST_SECTORS_MAX,
        .discard_granularity = BLOCK_BYTES,
        .max_hw_discard_sectors = RANGE_SECTORS_MAX,
        .max_write_zeroes_sectors = RANGE_SECTORS_MAX,
        .features = BLK_FEAT_WRITE_CACHE | BLK_FEAT_FUA | BLK_FEAT_STABLE_WRITES | BLK_FEAT_NOWAIT |
                    BLK_FEAT_IO_STAT,
    };
    return blk_alloc_disk(&limits, NUMA_NO_NODE);
}
#else
static struct gendisk *new_gendisk(void)
{
#if LINUX_VERSION_CODE >= KERNEL_VERSION(6, 9, 0)
    struct gendisk *gendisk = blk_alloc_disk(NULL, NUMA_NO_NODE);
#else
    struct gendisk *gendisk = blk_alloc_disk(NUMA_NO_NODE) ?: ERR_PTR(-ENOMEM);
#endif
    if (IS_ERR(gendisk))
        return gendisk;
    struct request_queue *queue = gendisk->queue;
    blk_queue_physical_block_size(queue, BLOCK_BYTES);
    blk_queue_io_min(queue, BLOCK_BYTES);
    queue->limits.max_hw_sectors = queue->limits.max_sectors = DIRECT_REQUEST_SECTORS_MAX;
    queue->limits.discard_granularity = BLOCK_BYTES;
    blk_queue_max_discard_sectors(queue, RANGE_SECTORS_MAX);
    blk_queue_max_write_zeroes_sectors(queue, RANGE_SECTORS_MAX);
    blk_queue_write_cache(queue, true, true);
    blk_queue_flag_set(QUEUE_FLAG_NONROT, queue);
    blk_queue_flag_set(QUEUE_FLAG_STABLE_WRITES, queue);
    blk_queue_flag_set(QUEUE_FLAG_NOWAIT, queue);
    blk_queue_flag_set(QUEUE_FLAG_IO_STAT, queue);
    return gendisk;
}
#endif

static int make_gendisk(struct disk *disk, sector_t sectors)
{
    struct gendisk *gendisk = new_gendisk();
    if (IS_ERR(gendisk))
        return (int)PTR_ERR(gendisk);
    gendisk->major = major;
    gendisk->first_minor = (int)disk->number;
    gendisk->minors = 1;
    gendisk->flags |= GENHD_FL_NO_PART;
    gendisk->fops = &operations;
    gendisk->private_data = disk;
    snprintf(gendisk->disk_name, sizeof(gendisk->disk_name), "lunfs%u", disk->number);
    set_capacity(gendisk, sectors);
    set_disk_ro(gendisk, disk->is_read_only);
    disk->gendisk = gendisk;
    return 0;
}

// --- commands ------------------------------------------------------------------------------------

static int add(struct direct_device *device)
{
    struct disk *disk = kzalloc(sizeof(*disk), GFP_KERNEL);
    if (disk == NULL)
        return -ENOMEM;
    int result = xa_alloc(&disks, &disk->number, NULL, XA_LIMIT(0, MINORMASK), GFP_KERNEL);
    if (result != 0) {
        kfree(disk);
        return result;
    }
    __module_get(THIS_MODULE);
    kref_init(&disk->references);
    init_waitqueue_head(&disk->news);
    mutex_init(&disk->session_mutex);
    rwlock_init(&disk->routes_lock);
    spin_lock_init(&disk->waiting_lock);
    spin_lock_init(&disk->offers_lock);
    INIT_LIST_HEAD(&disk->sent);
    INIT_LIST_HEAD(&disk->first_writes);
    disk->label = device->label;
    disk->is_read_only = (device->flags & DIRECT_READ_ONLY) != 0;
    result = transfers_init(disk);
    if (result == 0)
        result = make_gendisk(disk, device->sectors);
    if (result != 0) {
        disk_put(disk);
        return result;
    }
    device->number = disk->number;
    xa_store(&disks, disk->number, disk, GFP_KERNEL); // into its reserved place
    return 0;
}

// The kernel calls free_disk only for a gendisk that was added.
static int start(struct disk *disk)
{
    int result = disk->is_started ? -EALREADY : add_disk(disk->gendisk);
    if (result != 0)
        return result;
    kref_get(&disk->references);
    disk->is_started = true;
    return 0;
}

// Outside the mutex, because deleting the gendisk waits for its page cache.
static void destroy(struct disk *disk)
{
    requests_fail_all(disk);
    mutex_lock(&disk->session_mutex);
    if (disk->is_attached)
        routes_recall(disk);
    mutex_unlock(&disk->session_mutex);
    if (disk->is_started)
        del_gendisk(disk->gendisk);
    put_disk(disk->gendisk);
    disk_put(disk);
}

static int obey(struct disk *disk, unsigned command, struct direct_device *device)
{
    int result = 0;
    if (command == DIRECT_START)
        result = start(disk);
    else if (command == DIRECT_RESIZE)
        set_capacity_and_notify(disk->gendisk, device->sectors);
    else if (command == DIRECT_REMOVE)
        xa_store(&disks, disk->number, NULL, GFP_KERNEL);
    device->sectors = get_capacity(disk->gendisk);
    device->flags = (disk->is_read_only ? DIRECT_READ_ONLY : 0) |
                    (disk->is_started ? DIRECT_STARTED : 0) |
                    (READ_ONCE(disk->is_attached) ? DIRECT_ATTACHED : 0);
    return result;
}

int disk_obey(unsigned command, struct direct_device *device)
{
    mutex_lock(&disks_mutex);
    int result = command == DIRECT_ADD ? add(device) : 0;
    struct disk *disk = result == 0 ? xa_load(&disks, device->number) : NULL;
    if (disk != NULL && command == DIRECT_FIND && device->label == 0)
        device->label = disk->label;
    if (result == 0)
        result =
            disk != NULL && disk->label == device->label ? obey(disk, command, device) : -ENODEV;
    mutex_unlock(&disks_mutex);
    if (result == 0 && command == DIRECT_REMOVE)
        destroy(disk);
    return result;
}

// The last close writes the cache back with the mutex held, when it is no longer counted.
int disk_count_users(struct direct_use *use)
{
    mutex_lock(&disks_mutex);
    struct disk *disk = xa_load(&disks, use->number);
    if (disk != NULL) {
        bool is_changing = !mutex_trylock(&disk->gendisk->open_mutex);
        use->open_count = max_t(u32, disk_openers(disk->gendisk), is_changing);
        if (!is_changing)
            mutex_unlock(&disk->gendisk->open_mutex);
    }
    mutex_unlock(&disks_mutex);
    return disk != NULL ? 0 : -ENODEV;
}
