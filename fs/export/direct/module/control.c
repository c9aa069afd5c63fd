// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// /dev/lunfs-direct: its commands, and the beginning and end of a session.
#include <linux/ktime.h>
#include <linux/miscdevice.h>
#include <linux/mm.h>
#include <linux/module.h>
#include <linux/pid.h>
#include <linux/poll.h>
#include <linux/stringify.h>
#include <linux/uaccess.h>

#include "lunfs_direct.h"

struct workqueue_struct *direct_workqueue;

// NULL until the descriptor is attached.
static struct disk *disk_of(struct file *file)
{
    return smp_load_acquire(&file->private_data);
}

static int control_open(struct inode *inode, struct file *file)
{
    file->private_data = NULL;
    return nonseekable_open(inode, file);
}

// --- a session's life ----------------------------------------------------------------------------

static int pin_gate(struct disk *disk, const struct direct_attachment *wanted)
{
    unsigned long page = wanted->lease_address & PAGE_MASK;
    for (unsigned i = 0; i < DIRECT_CLOSED_FLAGS; i++) {
        if ((wanted->closed_addresses[i] & PAGE_MASK) != page)
            return -EINVAL;
    }
    if (wanted->lease_address % sizeof(u64) != 0)
        return -EINVAL;
    if (wanted->now_ns > ktime_get_boottime_ns()) // a time namespace
        return -ETIME;
    if (pin_user_pages_fast(page, 1, FOLL_WRITE | FOLL_LONGTERM, &disk->gate_page) != 1)
        return -EFAULT;
    const u8 *bytes = page_address(disk->gate_page);
    disk->lease_ns = (const u64 *)(bytes + offset_in_page(wanted->lease_address));
    for (unsigned i = 0; i < DIRECT_CLOSED_FLAGS; i++)
        disk->closed[i] = bytes + offset_in_page(wanted->closed_addresses[i]);
    return 0;
}

static int configure(struct disk *disk, const struct direct_settings *settings)
{
    struct pid *writer = settings->writer_pid > 0 ? find_get_pid(settings->writer_pid) : NULL;
    if (settings->writer_pid != DIRECT_SAME_WRITER)
        put_pid(xchg(&disk->writer, writer));
    WRITE_ONCE(disk->sends_flushes, settings->sends_flushes != 0);
    if (!disk->sends_flushes)
        WRITE_ONCE(disk->is_settled, false);
    return 0;
}

static int begin_session(struct file *file, struct disk *disk,
                         const struct direct_attachment *wanted)
{
    int result = disk->is_attached ? -EBUSY : pin_gate(disk, wanted);
    if (result != 0)
        return result;
    if (cmpxchg(&file->private_data, NULL, disk) != NULL) {
        unpin_user_page(disk->gate_page);
        return -EISCONN;
    }
    memcpy(disk->bounds_ns, wanted->bounds_ns, sizeof(disk->bounds_ns));
    disk->is_active = disk->must_report_activity = false;
    WRITE_ONCE(disk->is_attached, true);
    return 0;
}

static int attach(struct file *file, const void __user *argument)
{
    struct direct_attachment wanted;
    if (copy_from_user(&wanted, argument, sizeof(wanted)) != 0)
        return -EFAULT;
    struct disk *disk = disk_get(wanted.number);
    if (disk == NULL)
        return -ENODEV;
    mutex_lock(&disk->session_mutex);
    int result = begin_session(file, disk, &wanted);
    mutex_unlock(&disk->session_mutex);
    if (result != 0)
        disk_put(disk);
    return result;
}

// However the daemon has ended, no route outlives it, and the LUNs stay open until the last
// transfer has ended (rule 9). That can take as long as a LUN stalls, so it is no hung task.
static int control_release(struct inode *inode, struct file *file)
{
    struct disk *disk = disk_of(file);
    if (disk == NULL)
        return 0;
    mutex_lock(&disk->session_mutex);
    routes_recall(disk);
    mutex_unlock(&disk->session_mutex);
    wait_event_idle(disk->news, routes_are_drained(disk) && sends_have_ended(disk));
    mutex_lock(&disk->session_mutex);
    configure(disk, &(struct direct_settings){.writer_pid = DIRECT_SAME_WRITER});
    WRITE_ONCE(disk->checks_readers, false);
    sends_reap(disk, NULL);
    routes_release(disk);
    requests_take_back(disk);
    unpin_user_page(disk->gate_page);
    WRITE_ONCE(disk->is_attached, false);
    mutex_unlock(&disk->session_mutex);
    disk_put(disk);
    return 0;
}

// --- commands ------------------------------------------------------------------------------------

static int add_routes(struct disk *disk, const struct direct_routes __user *routes)
{
    u32 count;
    if (get_user(count, &routes->count) != 0)
        return -EFAULT;
    if (READ_ONCE(disk->is_removed))
        return -ENODEV;
    for (u32 i = 0; i < min_t(u32, count, DIRECT_BATCH_MAX); i++) {
        struct direct_route route;
        if (copy_from_user(&route, &routes->each[i], sizeof(route)) != 0)
            return -EFAULT;
        int result = route_add(disk, &route);
        if (result == -EEXIST && i > 0)
            break;
        if (result != 0 && result != -EEXIST)
            return result;
    }
    return 0;
}

static int collect(struct disk *disk, struct direct_counts __user *argument)
{
    struct direct_counts counts = {0};
    if (get_user(counts.index, &argument->index) != 0)
        return -EFAULT;
    int result = counts_collect(disk, &counts);
    return result == 0 && copy_to_user(argument, &counts, sizeof(counts)) != 0 ? -EFAULT : result;
}

static int collect_others(struct disk *disk, void __user *argument)
{
    struct direct_other_counts counts;
    counts_collect_others(disk, &counts);
    return copy_to_user(argument, &counts, sizeof(counts)) != 0 ? -EFAULT : 0;
}

static int add_hole(struct disk *disk, const void __user *argument)
{
    struct direct_route hole;
    if (copy_from_user(&hole, argument, sizeof(hole)) != 0)
        return -EFAULT;
    int result = READ_ONCE(disk->is_removed) ? -ENODEV : route_add_hole(disk, &hole);
    return result == -EEXIST ? 0 : result;
}

static int end_range(struct disk *disk, unsigned command, const void __user *argument)
{
    struct direct_range range;
    if (copy_from_user(&range, argument, sizeof(range)) != 0)
        return -EFAULT;
    sector_t end = range.sector + min(range.sectors, ~range.sector);
    if (command == DIRECT_WITHDRAW)
        return offers_withdraw(disk, range.sector, end);
    routes_forget(disk, range.sector, end);
    return 0;
}

static int check_readers(struct disk *disk, const u32 __user *argument)
{
    u32 is_on;
    if (get_user(is_on, argument) != 0)
        return -EFAULT;
    WRITE_ONCE(disk->checks_readers, is_on != 0);
    return 0;
}

static int obey_session(struct disk *disk, unsigned command, void __user *argument)
{
    struct direct_answer answer;
    struct direct_settings settings;
    switch (command) {
    case DIRECT_FETCH:
        return requests_fetch(disk, argument);
    case DIRECT_COPY:
    case DIRECT_ANSWER:
        if (copy_from_user(&answer, argument, sizeof(answer)) != 0)
            return -EFAULT;
        return command == DIRECT_COPY ? request_copy(disk, &answer) : request_answer(disk, &answer);
    case DIRECT_ROUTE:
        return add_routes(disk, argument);
    case DIRECT_FORGET:
    case DIRECT_WITHDRAW:
        return end_range(disk, command, argument);
    case DIRECT_OFFER:
        return READ_ONCE(disk->is_removed) ? -ENODEV : offers_add(disk, argument);
    case DIRECT_WITHDRAW_ALL:
        offers_withdraw_all(disk);
        return 0;
    case DIRECT_RECALL:
        routes_recall(disk);
        return 0;
    case DIRECT_BARRIER:
        return routes_set_barrier(disk);
    case DIRECT_COLLECT:
        return collect(disk, argument);
    case DIRECT_COLLECT_OTHERS:
        return collect_others(disk, argument);
    case DIRECT_CONFIGURE:
        if (copy_from_user(&settings, argument, sizeof(settings)) != 0)
            return -EFAULT;
        return configure(disk, &settings);
    case DIRECT_CHECK_READERS:
        return check_readers(disk, argument);
    case DIRECT_REAP:
        return argument != NULL ? sends_reap(disk, argument) : -EFAULT;
    case DIRECT_ADD_HOLE:
        return add_hole(disk, argument);
    case DIRECT_FORGET_HOLES:
        routes_forget_holes(disk);
        return 0;
    case DIRECT_RELEASE:
        if (!routes_are_drained(disk))
            return -EBUSY;
        routes_release(disk);
        return 0;
    default:
        return -ENOTTY;
    }
}

static int obey_device(unsigned command, void __user *argument)
{
    struct direct_device device;
    if (!capable(CAP_SYS_ADMIN))
        return -EPERM;
    if (copy_from_user(&device, argument, sizeof(device)) != 0)
        return -EFAULT;
    int result = disk_obey(command, &device);
    return result == 0 && copy_to_user(argument, &device, sizeof(device)) != 0 ? -EFAULT : result;
}

static int count_users(void __user *argument)
{
    struct direct_use use;
    if (!capable(CAP_SYS_ADMIN))
        return -EPERM;
    if (copy_from_user(&use, argument, sizeof(use)) != 0)
        return -EFAULT;
    int result = disk_count_users(&use);
    return result == 0 && copy_to_user(argument, &use, sizeof(use)) != 0 ? -EFAULT : result;
}

static int send(struct disk *disk, const void __user *argument)
{
    struct direct_send wanted;
    return copy_from_user(&wanted, argument, sizeof(wanted)) != 0 ? -EFAULT
                                                                  : send_start(disk, &wanted);
}

static long control_ioctl(struct file *file, unsigned command, unsigned long argument)
{
    struct disk *disk = disk_of(file);
    switch (command) {
    case DIRECT_ADD:
    case DIRECT_FIND:
    case DIRECT_START:
    case DIRECT_RESIZE:
    case DIRECT_REMOVE:
        return obey_device(command, (void __user *)argument);
    case DIRECT_COUNT_USERS:
        return count_users((void __user *)argument);
    case DIRECT_ATTACH:
        return attach(file, (void __user *)argument);
    default:
        break;
    }
    if (disk == NULL)
        return -ENOTTY;
    if (command == DIRECT_SEND)
        return send(disk, (void __user *)argument);
    mutex_lock(&disk->session_mutex);
    int result = obey_session(disk, command, (void __user *)argument);
    mutex_unlock(&disk->session_mutex);
    return result;
}

static __poll_t control_poll(struct file *file, struct poll_table_struct *wait)
{
    struct disk *disk = disk_of(file);
    if (disk == NULL)
        return EPOLLERR;
    poll_wait(file, &disk->news, wait);
    return requests_have_news(disk) ? EPOLLIN | EPOLLRDNORM : 0;
}

// --- the module ----------------------------------------------------------------------------------

static const struct file_operations control_operations = {
    .owner = THIS_MODULE,
    .open = control_open,
    .release = control_release,
    .unlocked_ioctl = control_ioctl,
    .poll = control_poll,
};

static struct miscdevice control = {
    .minor = MISC_DYNAMIC_MINOR,
    .name = DIRECT_NAME,
    .fops = &control_operations,
    .mode = 0600,
};

static int __init lunfs_direct_init(void)
{
    BUILD_BUG_ON(BITS_PER_LONG != 64); // the lease is read in one piece
    direct_workqueue = alloc_workqueue(DIRECT_NAME, WQ_UNBOUND | WQ_MEM_RECLAIM, 0);
    if (direct_workqueue == NULL)
        return -ENOMEM;
    int result = disks_init();
    if (result == 0 && (result = sync_init()) != 0)
        disks_exit();
    if (result == 0 && (result = misc_register(&control)) != 0) {
        sync_exit();
        disks_exit();
    }
    if (result != 0)
        destroy_workqueue(direct_workqueue);
    return result;
}

static void __exit lunfs_direct_exit(void)
{
    misc_deregister(&control);
    sync_exit();
    destroy_workqueue(direct_workqueue);
    disks_exit();
}

module_init(lunfs_direct_init);
module_exit(lunfs_direct_exit);
MODULE_DESCRIPTION("Block devices of lunfs that send a guest's I/O straight to the LUN");
MODULE_LICENSE("GPL");
MODULE_VERSION(__stringify(DIRECT_VERSION));
