// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/devices/resize.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_access.h"

static bool resize_running(const struct vm *vm, const char *file, uint64_t bytes, struct text *why)
{
    if (disk_is_image(file)) {
        text_fail(why, CODE_VM_RUNNING,
                  "%s: a VHD or VHDX disk can be resized only while the VM is off", file);
        return false;
    }
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "device", file);
    json_add_signed(arguments, "size", (int64_t)bytes);
    return change_ask(vm, "block_resize", arguments, NULL, why);
}

static bool resize_resting(const char *file, uint64_t bytes, struct text *why)
{
    TEXT(size, 24);
    text_add(&size, "%llu", (unsigned long long)bytes);
    const char *const arguments[] = {"lunvhd", "resize", file, size.bytes, NULL};
    CLEANUP_CLOSE int raw = disk_is_image(file) ? -1 : path_named_open(file, O_WRONLY, 0);
    if (disk_is_image(file) ? program_run(arguments)
                            : raw >= 0 && ftruncate(raw, (off_t)bytes) == 0)
        return true;
    text_fail(why, disk_is_image(file) ? CODE_STORAGE : code_of_errno(errno), "%s: %s", file,
              disk_is_image(file) ? "the image could not be resized"
                                  : path_beneath_error_text(-errno));
    return false;
}

// A block device has grown already, so its capacity is not what the guest sees.
static bool parse_new_size(const char *file, bool is_device, const char *size, uint64_t *bytes,
                           struct text *why)
{
    struct value_rule rule = {.name = "disk size"};
    if (is_device)
        return value_parse_size(size, &rule, bytes, why);
    int result = disk_capacity(file, &rule.min);
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", file, error_text(result));
    return result == 0 && value_parse_new_size(size, &rule, rule.min, bytes, why);
}

bool resize_file(const char *file, const char *size, struct text *why)
{
    uint64_t bytes;
    return parse_new_size(file, false, size, &bytes, why) && resize_resting(file, bytes, why);
}

bool resize_disk(struct vm *vm, const char *disk, const char *size, const struct remarks *remarks,
                 struct text *why)
{
    CHANGE_SCOPE(vm);
    struct stat found;
    uint64_t bytes;
    char file[PATH_MAX];
    // The lock comes first: a size that was checked before another resize could shrink the disk.
    if (!change_begin(vm, why))
        return false;
    int index = vm_disks_select_attached(vm, disk, why);
    if (index < 0)
        return false;
    if (!change_is_live(vm) && vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED, "%s: the VM is saved; restore it before you resize a disk",
                  vm->name);
        return false;
    }
    if (stat(vm->disks[index], &found) != 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", disk, path_beneath_error_text(-errno));
        return false;
    }
    text_copy(file, sizeof(file), vm->disks[index]);
    if (vm_access_check(vm, file, why) == VM_ACCESS_DENIED)
        return false;
    if (!vm_uses_check_not_parent(file, why))
        return false;
    if (!parse_new_size(file, S_ISBLK(found.st_mode), size, &bytes, why))
        return false;
    if (!change_is_live(vm))
        return resize_resting(file, bytes, why);
    if (!resize_running(vm, file, bytes, why))
        return false;
    if (hardware_is_ahci_disk(&vm->machine.hardware, (unsigned)index))
        remark_note(remarks, "The guest sees the new size of an AHCI disk at its next boot.");
    if (hardware_disk_bus(&vm->machine.hardware, (unsigned)index) == HARDWARE_BUS_NVME)
        remark_note(remarks, "The guest sees the new size of an NVMe disk at its next boot.");
    return true;
}
