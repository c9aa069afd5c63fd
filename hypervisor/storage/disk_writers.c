// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_writers.h"

#include <fcntl.h>
#include <stddef.h>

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

const char *disk_find_written(const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *name = vm_inside(vm, vm->disks[i]);
        if (name != NULL && disk_is_written(vm->disks[i]))
            return vm->disks[i];
    }
    return NULL;
}
