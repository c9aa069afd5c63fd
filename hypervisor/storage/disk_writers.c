// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_writers.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "hypervisor/vm/vm.h"
#include "vhd/host/file_locks.h"

bool disk_is_written(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK,
                         .l_whence = SEEK_SET,
                         .l_start = VHD_LOCK_DOES + VHD_LOCK_WRITE,
                         .l_len = 1};
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY | O_NONBLOCK, 0);
    return file >= 0 && fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

// The byte behind QEMU's, which no export locks.
enum { ATTACHES = VHD_LOCK_END, DELETES_BYTES = ATTACHES + 1 - VHD_LOCK_DOES, REST_US = 10000 };

static int open_locked(const char *path, int flags, struct flock lock)
{
    int file = path_named_open(path, flags | O_NONBLOCK, 0);
    if (file < 0 || fcntl(file, F_OFD_SETLK, &lock) == 0)
        return file;
    int error = errno;
    close(file);
    return -error;
}

int disk_lock_to_delete(const char *path)
{
    return open_locked(
        path, O_RDWR,
        (struct flock){.l_type = F_WRLCK, .l_start = VHD_LOCK_DOES, .l_len = DELETES_BYTES});
}

// Another lock on that byte, as on a whole file, may last for good.
static bool may_be_deleted(const char *path, struct flock lock)
{
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY | O_NONBLOCK, 0);
    return file >= 0 && fcntl(file, F_OFD_GETLK, &lock) == 0 &&
           (lock.l_type == F_UNLCK ||
            (lock.l_start == VHD_LOCK_DOES && lock.l_len == DELETES_BYTES));
}

int disk_lock_to_attach(const char *path)
{
    const struct flock lock = {.l_type = F_RDLCK, .l_start = ATTACHES, .l_len = 1};
    int file;
    while ((file = open_locked(path, O_RDONLY, lock)) == -EAGAIN && may_be_deleted(path, lock))
        usleep(REST_US);
    return file;
}

const char *disk_find_written(const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *name = vm_inside(vm, vm->disks[i]);
        if (name != NULL && disk_is_written(vm->disks[i]))
            return vm->disks[i];
    }
    return NULL;
}
