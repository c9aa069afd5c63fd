// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_switch.h"

#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "hypervisor/storage/mirror.h"
#include "hypervisor/vm/files/vm_generation.h"
#include "hypervisor/vm/foreign_disk.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_record.h"

static bool serve(struct disk_exports *exports, unsigned index, struct text *why)
{
    return exports == NULL || disk_exports_resume(exports, index, why);
}

static bool is_described(const struct vm *vm, unsigned index, const char *disk)
{
    struct vm found;
    TEXT(ignored, 1); // the failed write says why
    if (!vm_load(&found, vm->directory, &ignored))
        return false;
    bool is_so = index < found.disk_count && strcmp(found.disks[index], disk) == 0;
    vm_unload(&found);
    return is_so;
}

// A write that has failed may have replaced vm.json all the same. It is then repeated, because the
// new file may not be durable yet.
static bool commit(const struct vm *vm, unsigned index, const char *source,
                   struct disk_records *records, struct text *why)
{
    TEXT(problem, 2 * PATH_MAX);
    disk_records_move(records, source, vm->disks[index]);
    if (vm_record_save(vm, records, &problem))
        return true;
    if (!is_described(vm, index, source))
        return vm_record_save(vm, records, why);
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// If it is not certain which of both vm.json names, neither is served: they stay the same.
bool disk_switch(struct vm *vm, struct disk_exports *exports, const struct disk_switch_wish *wish,
                 struct text *why)
{
    unsigned index = wish->index;
    const char *target = wish->target;
    struct mirror mirror = {.source = vm->disks[index],
                            .target = target,
                            .copier = wish->copier,
                            .why = why,
                            .needs_copy = wish->needs_copy,
                            .job = wish->job};
    struct foreign_disk foreign;
    DISK_RECORDS(records);
    if (vm_access_check(vm, mirror.source, why) == VM_ACCESS_DENIED || !vm_record_update(vm, why) ||
        !vm_record_read(vm, NULL, &records, why) || !vm_access_grant(vm, target, why))
        return false;
    foreign_disk_name(&foreign, vm, mirror.source);
    mirror.is_foreign = mount_type_is_foreign(mirror.source);
    mirror.changes = mirror.is_foreign && exports != NULL ? foreign.changes : NULL;
    // A daemon that is slow to answer ends the export all the same.
    if ((exports != NULL && !disk_exports_suspend(exports, index, why)) ||
        !mirror_complete(&mirror)) {
        serve(exports, index, why);
        return false;
    }
    // A repeat of a command that is killed after the switch no longer knows the source. The
    // supervisor is not killed with it, and its guest should not wait for this.
    if (exports == NULL)
        mirror_clear(&mirror);
    vm->disks[index] = vm_keep(vm, target);
    disk_owner_remove(mirror.source); // an attached disk needs no mark, and its ID goes on
    if (commit(vm, index, mirror.source, &records, why)) {
        foreign_disk_remove(vm, mirror.source);
        bool is_served = serve(exports, index, why);
        mirror_clear(&mirror);
        vm_forget(vm, mirror.source);
        if (index == 0)
            vm_generation_follow_disk(vm);
        return is_served;
    }
    vm_forget(vm, vm->disks[index]);
    vm->disks[index] = mirror.source;
    if (is_described(vm, index, mirror.source) && serve(exports, index, why))
        path_named_unlink(target);
    return false;
}
