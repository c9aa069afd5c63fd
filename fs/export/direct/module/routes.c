// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The routes of a disk: ranges that do not overlap, in a tree.
#include <linux/file.h>
#include <linux/slab.h>
#include <linux/workqueue.h>

#include "lunfs_direct.h"

// 64 MiB of memory, and a TiB of a striped volume. Then each new route evicts another.
enum { ROUTES_MAX = 1 << 20 };

// Recalled routes are freed in the background, because the guest waits for a recall.
struct garbage {
    struct work_struct work;
    struct rb_root routes;
};

static struct workqueue_struct *sweeper;

int routes_init(void)
{
    sweeper = alloc_workqueue(DIRECT_NAME, WQ_UNBOUND, 0);
    return sweeper != NULL ? 0 : -ENOMEM;
}

void routes_exit(void)
{
    destroy_workqueue(sweeper);
}

static struct route *route_of(const struct rb_node *node)
{
    return rb_entry_safe(node, struct route, node);
}

// The first route that ends after `sector`.
static struct route *find_from(const struct disk *disk, sector_t sector)
{
    struct route *found = NULL;
    for (struct rb_node *node = disk->routes.rb_node; node != NULL;) {
        struct route *route = route_of(node);
        if (sector >= route->end) {
            node = node->rb_right;
            continue;
        }
        found = route;
        node = sector < route->sector ? node->rb_left : NULL;
    }
    return found;
}

const struct route *route_find(const struct disk *disk, sector_t sector)
{
    const struct route *route = find_from(disk, sector);
    return route != NULL && route->sector <= sector ? route : NULL;
}

static bool is_before(struct rb_node *one, const struct rb_node *other)
{
    return route_of(one)->sector < route_of(other)->sector;
}

// --- removing ------------------------------------------------------------------------------------

static void cut_front(struct route *route, sector_t sector)
{
    route->lun_sector += sector - route->sector;
    route->sector = sector;
}

// Without memory, the part after the range is lost too, which only costs a request to the daemon.
static void cut_out(struct disk *disk, struct route *route, sector_t sector, sector_t end)
{
    bool keeps_rest = route->end > end && disk->route_count < ROUTES_MAX;
    struct route *rest = keeps_rest ? kmemdup(route, sizeof(*route), GFP_NOIO) : NULL;
    write_lock(&disk->routes_lock);
    route->end = sector;
    if (rest != NULL) {
        cut_front(rest, end);
        rb_add(&rest->node, &disk->routes, is_before);
        disk->route_count++;
    }
    write_unlock(&disk->routes_lock);
}

void routes_forget(struct disk *disk, sector_t sector, sector_t end)
{
    struct route *route;
    while (sector < end && (route = find_from(disk, sector)) != NULL && route->sector < end) {
        bool is_gone = route->end <= end;
        if (route->sector < sector) {
            cut_out(disk, route, sector, end);
            continue;
        }
        write_lock(&disk->routes_lock);
        if (is_gone)
            rb_erase(&route->node, &disk->routes);
        else
            cut_front(route, end);
        write_unlock(&disk->routes_lock);
        disk->route_count -= is_gone;
        if (is_gone)
            kfree(route);
        cond_resched();
    }
}

static void evict_one(struct disk *disk)
{
    const struct route *route = find_from(disk, disk->eviction_sector);
    if (route == NULL)
        route = find_from(disk, 0);
    disk->eviction_sector = route->end;
    routes_forget(disk, route->sector, route->end);
}

static void free_routes(struct rb_root *routes)
{
    struct route *route, *next;
    rbtree_postorder_for_each_entry_safe (route, next, routes, node) {
        kfree(route);
        cond_resched();
    }
}

static void sweep(struct work_struct *work)
{
    struct garbage *garbage = container_of(work, struct garbage, work);
    free_routes(&garbage->routes);
    kfree(garbage);
}

static void forget_all(struct disk *disk)
{
    write_lock(&disk->routes_lock);
    struct rb_root old = disk->routes;
    disk->routes = RB_ROOT;
    write_unlock(&disk->routes_lock);
    disk->route_count = 0;
    struct garbage *garbage = kmalloc(sizeof(*garbage), GFP_NOIO);
    if (garbage == NULL) {
        free_routes(&old);
        return;
    }
    garbage->routes = old;
    INIT_WORK(&garbage->work, sweep);
    queue_work(sweeper, &garbage->work);
}

void routes_recall(struct disk *disk)
{
    forget_all(disk);
    WRITE_ONCE(disk->is_recalled, true);
    smp_mb(); // either the last transfer sees the flag, or whoever is woken here sees the count
    wake_up_all(&disk->news);
}

bool routes_are_drained(const struct disk *disk)
{
    return READ_ONCE(disk->is_recalled) && atomic_read_acquire(&disk->transfer_counts[0]) == 0 &&
           atomic_read_acquire(&disk->transfer_counts[1]) == 0;
}

int routes_set_barrier(struct disk *disk)
{
    if (disk->has_barrier)
        return -EBUSY;
    write_lock(&disk->routes_lock);
    WRITE_ONCE(disk->epoch, !disk->epoch);
    write_unlock(&disk->routes_lock);
    WRITE_ONCE(disk->has_barrier, true);
    smp_mb(); // as for a recall
    wake_up_all(&disk->news);
    return 0;
}

bool routes_have_passed(const struct disk *disk)
{
    return READ_ONCE(disk->has_barrier) &&
           atomic_read_acquire(&disk->transfer_counts[!READ_ONCE(disk->epoch)]) == 0;
}

void routes_release(struct disk *disk)
{
    while (disk->lun_count > 0) {
        struct lun *lun = disk->luns[--disk->lun_count];
        fput(lun->file);
        free_percpu(lun->counts);
        kfree(lun);
    }
    WRITE_ONCE(disk->is_recalled, false);
    WRITE_ONCE(disk->has_barrier, false);
}

// --- adding --------------------------------------------------------------------------------------

static int add_lun(struct disk *disk, struct file *file, int descriptor)
{
    struct block_device *device = I_BDEV(file->f_mapping->host);
    if (disk->lun_count == DIRECT_LUNS_MAX)
        return -ENOSPC;
    struct lun *lun = kzalloc(sizeof(*lun), GFP_NOIO);
    if (lun == NULL)
        return -ENOMEM;
    lun->counts = __alloc_percpu(sizeof(lun->collected), __alignof__(struct direct_count));
    if (lun->counts == NULL) {
        kfree(lun);
        return -ENOMEM;
    }
    lun->file = get_file(file);
    lun->device = device;
    lun->descriptor = descriptor;
    lun->alignment_mask = (bdev_logical_block_size(device) - 1) | bdev_dma_alignment(device);
    disk->luns[disk->lun_count] = lun;
    return (int)disk->lun_count++;
}

// A route gives the disk's users no more access than the session has to the LUN.
static int find_lun(struct disk *disk, struct file *file, int descriptor)
{
    fmode_t needed = FMODE_READ | (disk->is_read_only ? 0 : FMODE_WRITE);
    if (!S_ISBLK(file_inode(file)->i_mode))
        return -ENOTBLK;
    if ((file->f_mode & needed) != needed)
        return -EBADF;
    struct block_device *device = I_BDEV(file->f_mapping->host);
    if (device->bd_disk->private_data == disk)
        return -ELOOP;
    for (unsigned i = 0; i < disk->lun_count; i++) {
        if (disk->luns[i]->device == device)
            return (int)i;
    }
    return add_lun(disk, file, descriptor);
}

static bool covers(const struct route *old, const struct route *wanted)
{
    return old != NULL && old->end >= wanted->end && old->lun == wanted->lun &&
           old->lun_sector - old->sector == wanted->lun_sector - wanted->sector &&
           old->is_writable == wanted->is_writable;
}

int route_add(struct disk *disk, const struct direct_route *wanted)
{
    if (disk->is_recalled)
        return -EBUSY;
    if (wanted->sectors == 0 ||
        (wanted->sector | wanted->sectors | wanted->lun_sector) >> 55 != 0 ||
        (wanted->is_writable && disk->is_read_only))
        return -EINVAL;
    struct file *file = fget(wanted->descriptor);
    if (file == NULL)
        return -EBADF;
    int lun = find_lun(disk, file, wanted->descriptor);
    fput(file);
    if (lun < 0)
        return lun;
    const struct route planned = {.sector = wanted->sector,
                                  .end = wanted->sector + wanted->sectors,
                                  .lun_sector = wanted->lun_sector,
                                  .lun = (u8)lun,
                                  .is_writable = wanted->is_writable != 0};
    if (covers(route_find(disk, planned.sector), &planned))
        return -EEXIST;
    struct route *route = kmemdup(&planned, sizeof(planned), GFP_NOIO);
    if (route == NULL)
        return -ENOMEM;
    routes_forget(disk, route->sector, route->end);
    if (disk->route_count >= ROUTES_MAX)
        evict_one(disk);
    write_lock(&disk->routes_lock);
    rb_add(&route->node, &disk->routes, is_before);
    write_unlock(&disk->routes_lock);
    disk->route_count++;
    return 0;
}
