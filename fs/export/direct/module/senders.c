// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// What the daemon cannot see in time: which process has sent a bio, and whether that may be a QEMU
// with its write lock (rule 63).
#include <linux/fdtable.h>
#include <linux/sched/signal.h>
#include <linux/version.h>
#if LINUX_VERSION_CODE >= KERNEL_VERSION(6, 3, 0)
#include <linux/filelock.h>
#endif

#include "lunfs_direct.h"

static bool has_locks(struct inode *node)
{
    struct file_lock_context *locks = smp_load_acquire(&node->i_flctx);
    if (locks == NULL)
        return false;
    spin_lock(&locks->flc_lock);
    bool is_locked = !list_empty(&locks->flc_posix);
    spin_unlock(&locks->flc_lock);
    return is_locked;
}

// QEMU opens the device for writing before it takes its write lock. Which bytes are locked, and by
// whom, is left to the daemon.
static int may_have_write_lock(const void *device, struct file *file, unsigned descriptor)
{
    struct inode *node = file_inode(file);
    return (file->f_mode & FMODE_WRITE) && S_ISBLK(node->i_mode) &&
           node->i_rdev == *(const dev_t *)device && has_locks(node);
}

static bool is_marked(const struct disk *disk, const struct bio *bio)
{
    const struct pid *writer = READ_ONCE(disk->writer);
    if (bio_op(bio) == REQ_OP_READ)
        return READ_ONCE(disk->checks_readers) &&
               !iterate_fd(current->files, 0, may_have_write_lock, &bio->bi_bdev->bd_dev);
    return writer != NULL && writer != task_tgid(current) && is_change(bio) && is_uncached(bio);
}

// A kernel thread, such as that of a loop device, works for a sender that cannot be seen.
void sender_note(const struct disk *disk, struct bio *bio)
{
    bio->bi_opf &= ~REQ_DRV;
    if (current->flags & PF_KTHREAD)
        bio->bi_opf &= ~REQ_IDLE;
    else if (is_marked(disk, bio))
        bio->bi_opf |= REQ_DRV;
}
