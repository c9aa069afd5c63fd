// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// The routes of a disk: ranges that do not overlap, in a tree.
#include <linux/file.h>
#include <linux/slab.h>

#include "lunfs_direct.h"

// 64 MiB of memory, and a TiB of a striped volume. Then each new route evicts another.
enum { ROUTES_MAX = 1 << 20 };

// Recalled routes are freed in the background, because the guest waits for a recall.
struct garbage {
    struct work_struct work;
    struct rb_root routes;
};

static struct route *route_of(const struct rb_node *node)
{
    return rb_entry_safe(node, struct route, node);
}

// The first route that ends after `sector`.
static struct route *find_from(const struct route_set *set, sector_t sector)
{
    struct route *found = NULL;
    for (struct rb_node *node = set->tree.rb_node; node != NULL;) {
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

const struct route *route_find_from(const struct route_set *set, sector_t sector)
{
    return find_from(set, sector);
}

const struct route *route_find(const struct route_set *set, sector_t sector)
{
    const struct route *route = find_from(set, sector);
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
static void cut_out(struct disk *disk, struct route_set *set, struct route *route, sector_t sector,
                    sector_t end)
{
    bool keeps_rest = route->end > end && set->count < ROUTES_MAX;
    struct route *rest = keeps_rest ? kmemdup(route, sizeof(*route), GFP_NOIO) : NULL;
    write_lock(&disk->routes_lock);
    route->end = sector;
    if (rest != NULL) {
        cut_front(rest, end);
        rb_add(&rest->node, &set->tree, is_before);
        set->count++;
    }
    write_unlock(&disk->routes_lock);
}

static void forget(struct disk *disk, struct route_set *set, sector_t sector, sector_t end)
{
    struct route *route;
    while (sector < end && (route = find_from(set, sector)) != NULL && route->sector < end) {
        bool is_gone = route->end <= end;
        if (route->sector < sector) {
            cut_out(disk, set, route, sector, end);
            continue;
        }
        write_lock(&disk->routes_lock);
        if (is_gone)
            rb_erase(&route->node, &set->tree);
        else
            cut_front(route, end);
        write_unlock(&disk->routes_lock);
        set->count -= is_gone;
        if (is_gone)
            kfree(route);
        cond_resched();
    }
}

void routes_forget(struct disk *disk, sector_t sector, sector_t end)
{
    forget(disk, &disk->routes, sector, end);
}

static void evict_one(struct disk *disk, struct route_set *set)
{
    const struct route *route = find_from(set, set->eviction_sector);
    if (route == NULL)
        route = find_from(set, 0);
    set->eviction_sector = route->end;
    forget(disk, set, route->sector, route->end);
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

static void forget_all(struct disk *disk, struct route_set *set)
{
    if (set->count == 0)
        return;
    write_lock(&disk->routes_lock);
    struct rb_root old = set->tree;
    set->tree = RB_ROOT;
    write_unlock(&disk->routes_lock);
    set->count = 0;
    struct garbage *garbage = kmalloc(sizeof(*garbage), GFP_NOIO);
    if (garbage == NULL) {
        free_routes(&old);
        return;
    }
    garbage->routes = old;
    INIT_WORK(&garbage->work, sweep);
    queue_work(direct_workqueue, &garbage->work);
}

void routes_forget_holes(struct disk *disk)
{
    forget_all(disk, &disk->holes);
}

void routes_recall(struct disk *disk)
{
    write_lock(&disk->routes_lock);
    WRITE_ONCE(disk->is_settled, false);
    write_unlock(&disk->routes_lock);
    offers_withdraw_all(disk);
    forget_all(disk, &disk->routes);
    forget_all(disk, &disk->holes);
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
    disk->change_count++; // a flush that has begun may have missed the last writes to these LUNs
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

static int add_lun(struct disk *disk, struct file *file, struct block_device *device,
                   int descriptor)
{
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
    lun->alignment_mask = alignment_mask_of(device);
    disk->luns[disk->lun_count] = lun;
    smp_store_release(&disk->lun_count, disk->lun_count + 1); // flushes read it without the mutex
    return (int)disk->lun_count - 1;
}

// A route gives the disk's users no more access than the session has to the LUN.
struct block_device *lun_check(const struct disk *disk, const struct file *file)
{
    fmode_t needed = FMODE_READ | (disk->is_read_only ? 0 : FMODE_WRITE);
    if (!S_ISBLK(file_inode(file)->i_mode))
        return ERR_PTR(-ENOTBLK);
    if ((file->f_mode & needed) != needed)
        return ERR_PTR(-EBADF);
    struct block_device *device = I_BDEV(file->f_mapping->host);
    return device->bd_disk->private_data == disk ? ERR_PTR(-ELOOP) : device;
}

static int find_lun(struct disk *disk, struct file *file, int descriptor)
{
    struct block_device *device = lun_check(disk, file);
    if (IS_ERR(device))
        return (int)PTR_ERR(device);
    for (unsigned i = 0; i < disk->lun_count; i++) {
        if (disk->luns[i]->device == device)
            return (int)i;
    }
    return add_lun(disk, file, device, descriptor);
}

static bool covers(const struct route *old, const struct route *wanted)
{
    return old != NULL && old->end >= wanted->end && old->lun == wanted->lun &&
           old->lun_sector - old->sector == wanted->lun_sector - wanted->sector &&
           old->is_writable == wanted->is_writable && old->takes_forced == wanted->takes_forced;
}

static int check_wanted(const struct disk *disk, const struct direct_route *wanted)
{
    if (disk->is_recalled)
        return -EBUSY;
    if (wanted->sectors == 0 ||
        (wanted->sector | wanted->sectors | wanted->lun_sector) >> 55 != 0 ||
        (wanted->is_writable && disk->is_read_only))
        return -EINVAL;
    return 0;
}

static int insert(struct disk *disk, struct route_set *set, const struct direct_route *wanted,
                  u8 lun, sector_t lun_sector)
{
    const struct route planned = {.sector = wanted->sector,
                                  .end = wanted->sector + wanted->sectors,
                                  .lun_sector = lun_sector,
                                  .lun = lun,
                                  .is_writable = wanted->is_writable != 0,
                                  .takes_forced = wanted->is_writable != 0 &&
                                                  wanted->is_writable != DIRECT_WRITABLE_UNFORCED};
    if (covers(route_find(set, planned.sector), &planned))
        return -EEXIST;
    struct route *route = kmemdup(&planned, sizeof(planned), GFP_NOIO);
    if (route == NULL)
        return -ENOMEM;
    forget(disk, set, route->sector, route->end);
    if (set->count >= ROUTES_MAX)
        evict_one(disk, set);
    write_lock(&disk->routes_lock);
    rb_add(&route->node, &set->tree, is_before);
    write_unlock(&disk->routes_lock);
    set->count++;
    return 0;
}

int route_open_lun(struct disk *disk, int descriptor)
{
    struct file *file = fget(descriptor);
    if (file == NULL)
        return -EBADF;
    int lun = find_lun(disk, file, descriptor);
    fput(file);
    return lun;
}

int route_add(struct disk *disk, const struct direct_route *wanted)
{
    int result = check_wanted(disk, wanted);
    if (result != 0)
        return result;
    int lun = route_open_lun(disk, wanted->descriptor);
    return lun < 0 ? lun : insert(disk, &disk->routes, wanted, (u8)lun, wanted->lun_sector);
}

int route_add_hole(struct disk *disk, const struct direct_route *wanted)
{
    int result = check_wanted(disk, wanted);
    return result != 0 ? result : insert(disk, &disk->holes, wanted, 0, wanted->sector);
}
