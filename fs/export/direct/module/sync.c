// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// /dev/lunfs-sync, for kernels that pass sync(2) to no FUSE daemon (rule 156). Each open file has a
// superblock that is mounted nowhere. When sync(2) visits it, the file can be read.
#include <linux/fs_context.h>
#include <linux/miscdevice.h>
#include <linux/module.h>
#include <linux/mount.h>
#include <linux/poll.h>
#include <linux/pseudo_fs.h>
#include <linux/uaccess.h>
#include <uapi/linux/fuse.h>

#include "lunfs_direct.h"

#define SYNC_MAGIC 0x6c756e73

struct listener {
    struct vfsmount *mount;
    wait_queue_head_t news;
    atomic64_t asked, answered; // the numbers of the latest calls
};

static int ask_listener(struct super_block *super, int wait)
{
    struct listener *listener = smp_load_acquire(&super->s_fs_info);
    if (!wait || listener == NULL)
        return 0;
    s64 number = atomic64_inc_return(&listener->asked);
    wake_up_all(&listener->news);
    return wait_event_killable(listener->news, atomic64_read(&listener->answered) >= number);
}

static const struct super_operations super_operations = {.sync_fs = ask_listener};

static int begin_mount(struct fs_context *context)
{
    struct pseudo_fs_context *pseudo = init_pseudo(context, SYNC_MAGIC);
    if (pseudo == NULL)
        return -ENOMEM;
    pseudo->ops = &super_operations;
    return 0;
}

static struct file_system_type sync_type = {
    .owner = THIS_MODULE,
    .name = DIRECT_SYNC_TYPE,
    .init_fs_context = begin_mount,
    .kill_sb = kill_anon_super,
};
MODULE_ALIAS_FS(DIRECT_SYNC_TYPE);

static int sync_open(struct inode *inode, struct file *file)
{
    struct listener *listener = kzalloc(sizeof(*listener), GFP_KERNEL);
    if (listener == NULL)
        return -ENOMEM;
    init_waitqueue_head(&listener->news);
    listener->mount = kern_mount(&sync_type);
    if (IS_ERR(listener->mount)) {
        int result = PTR_ERR(listener->mount);
        kfree(listener);
        return result;
    }
    smp_store_release(&listener->mount->mnt_sb->s_fs_info, listener);
    file->private_data = listener;
    return nonseekable_open(inode, file);
}

// Each caller of ask_listener holds s_umount.
static int sync_release(struct inode *inode, struct file *file)
{
    struct listener *listener = file->private_data;
    struct super_block *super = listener->mount->mnt_sb;
    atomic64_set(&listener->answered, S64_MAX);
    wake_up_all(&listener->news);
    down_write(&super->s_umount);
    super->s_fs_info = NULL;
    up_write(&super->s_umount);
    kern_unmount(listener->mount);
    kfree(listener);
    return 0;
}

static bool is_asked(struct listener *listener)
{
    return atomic64_read(&listener->asked) > atomic64_read(&listener->answered);
}

static ssize_t sync_read(struct file *file, char __user *buffer, size_t size, loff_t *offset)
{
    struct listener *listener = file->private_data;
    if (!is_asked(listener))
        return -EAGAIN;
    const struct fuse_in_header request = {
        .len = sizeof(request), .opcode = FUSE_SYNCFS, .unique = atomic64_read(&listener->asked)};
    if (size < sizeof(request))
        return -EINVAL;
    return copy_to_user(buffer, &request, sizeof(request)) != 0 ? -EFAULT : sizeof(request);
}

static ssize_t sync_write(struct file *file, const char __user *buffer, size_t size, loff_t *offset)
{
    struct listener *listener = file->private_data;
    struct fuse_out_header answer;
    if (size != sizeof(answer))
        return -EINVAL;
    if (copy_from_user(&answer, buffer, size) != 0)
        return -EFAULT;
    atomic64_set(&listener->answered, answer.unique);
    wake_up_all(&listener->news);
    return size;
}

static __poll_t sync_poll(struct file *file, struct poll_table_struct *wait)
{
    struct listener *listener = file->private_data;
    poll_wait(file, &listener->news, wait);
    return is_asked(listener) ? EPOLLIN | EPOLLRDNORM : 0;
}

static const struct file_operations sync_operations = {
    .owner = THIS_MODULE,
    .open = sync_open,
    .release = sync_release,
    .read = sync_read,
    .write = sync_write,
    .poll = sync_poll,
};

static struct miscdevice sync_device = {
    .minor = MISC_DYNAMIC_MINOR,
    .name = DIRECT_SYNC_NAME,
    .fops = &sync_operations,
    .mode = 0600,
};

int sync_init(void)
{
    int result = misc_register(&sync_device);
    if (result == 0 && (result = register_filesystem(&sync_type)) != 0)
        misc_deregister(&sync_device);
    return result;
}

void sync_exit(void)
{
    unregister_filesystem(&sync_type);
    misc_deregister(&sync_device);
}
