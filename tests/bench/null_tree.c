// SPDX-License-Identifier: Apache-2.0
//
// A null FUSE file system for metadata: null_tree BACKING_DIRECTORY MOUNT_POINT
//
// One thread passes each request on to a directory, which should be in memory. There is no lock,
// journal or other host. The kernel caches attributes, but neither names nor data, because a
// coherent FUSE file system cannot allow that before Linux 6.16. Its rate is therefore a limit for
// lunfs on such a kernel. Goes to the background once mounted, and ends with umount.
#include <dirent.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse3/fuse.h>
#include <stdlib.h>
#include <unistd.h>

enum { ATTRIBUTES_CACHED_S = 3600 };

static int backing;

static const char *relative(const char *path)
{
    return path[1] == '\0' ? "." : path + 1;
}

static int result_of(long result)
{
    return result < 0 ? -errno : (int)result;
}

static void *null_init(struct fuse_conn_info *connection, struct fuse_config *config)
{
    connection->want &= ~(unsigned)(FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO);
    config->entry_timeout = 0;
    config->negative_timeout = 0;
    config->attr_timeout = ATTRIBUTES_CACHED_S;
    config->direct_io = 1;
    return NULL;
}

static int null_getattr(const char *path, struct stat *attributes, struct fuse_file_info *file)
{
    (void)file;
    return result_of(fstatat(backing, relative(path), attributes, AT_SYMLINK_NOFOLLOW));
}

static int null_mkdir(const char *path, mode_t mode)
{
    return result_of(mkdirat(backing, relative(path), mode));
}

static int null_unlink(const char *path)
{
    return result_of(unlinkat(backing, relative(path), 0));
}

static int null_create(const char *path, mode_t mode, struct fuse_file_info *file)
{
    int opened = openat(backing, relative(path), file->flags | O_CLOEXEC, mode);

    if (opened < 0)
        return -errno;
    file->fh = (uint64_t)opened;
    return 0;
}

static int null_open(const char *path, struct fuse_file_info *file)
{
    return null_create(path, 0, file);
}

static int null_read(const char *path, char *data, size_t size, off_t offset,
                     struct fuse_file_info *file)
{
    (void)path;
    return result_of(pread((int)file->fh, data, size, offset));
}

static int null_write(const char *path, const char *data, size_t size, off_t offset,
                      struct fuse_file_info *file)
{
    (void)path;
    return result_of(pwrite((int)file->fh, data, size, offset));
}

// Answered because a file system with fcntl locks must be told of each close.
static int null_flush(const char *path, struct fuse_file_info *file)
{
    (void)path;
    (void)file;
    return 0;
}

static int null_release(const char *path, struct fuse_file_info *file)
{
    (void)path;
    return result_of(close((int)file->fh));
}

// ENOSYS would stop the kernel from asking, which a file system with attributes cannot do.
// NOLINTNEXTLINE(readability-non-const-parameter): libfuse sets the signature
static int null_getxattr(const char *path, const char *name, char *value, size_t size)
{
    (void)path;
    (void)name;
    (void)value;
    (void)size;
    return -ENODATA;
}

static int null_readdir(const char *path, void *entries, fuse_fill_dir_t add, off_t offset,
                        struct fuse_file_info *file, enum fuse_readdir_flags flags)
{
    struct dirent **names;
    int count = scandirat(backing, relative(path), &names, NULL, NULL);

    (void)offset;
    (void)file;
    (void)flags;
    if (count < 0)
        return -errno;
    for (int i = 0; i < count; i++) {
        add(entries, names[i]->d_name, NULL, 0, 0);
        free(names[i]);
    }
    free(names);
    return 0;
}

static const struct fuse_operations operations = {
    .init = null_init,
    .getattr = null_getattr,
    .mkdir = null_mkdir,
    .unlink = null_unlink,
    .create = null_create,
    .open = null_open,
    .read = null_read,
    .write = null_write,
    .flush = null_flush,
    .release = null_release,
    .getxattr = null_getxattr,
    .readdir = null_readdir,
};

int main(int argc, char **argv)
{
    char single_thread[] = "-s", options[] = "-odefault_permissions";

    if (argc != 3)
        errx(2, "usage: null_tree BACKING_DIRECTORY MOUNT_POINT");
    backing = open(argv[1], O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (backing < 0)
        err(1, "%s", argv[1]);
    char *arguments[] = {argv[0], single_thread, options, argv[2]};
    return fuse_main(4, arguments, &operations, NULL);
}
