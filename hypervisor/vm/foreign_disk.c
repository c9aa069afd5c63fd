// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/foreign_disk.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/host/path_beneath.h"

void foreign_disk_name(struct foreign_disk *foreign, const struct vm *vm, const char *disk)
{
    char name[24];
    uint32_t sum = crc32c(0, disk, strlen(disk));
    snprintf(name, sizeof(name), ".foreign-%08x", sum);
    vm_path(vm, name, foreign->stand_in);
    snprintf(name, sizeof(name), "changed-%08x", sum);
    vm_run_path(vm, name, foreign->changes);
}

void foreign_disk_remove(const struct vm *vm, const char *disk)
{
    struct foreign_disk foreign;
    foreign_disk_name(&foreign, vm, disk);
    path_named_unlink(foreign.stand_in);
    unlink(foreign.changes);
}
