// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_parts.h"

static bool resize_running(const struct vm *vm, const char *file, uint64_t bytes, struct text *why)
{
    if (disk_is_image(file)) {
        text_fail(why, CODE_VM_RUNNING,
                  "%s: a VHD or VHDX disk can be resized only while the VM is off", file);
        return false;
    }
    int socket = vm_connect(vm, "control", why);
    if (socket < 0)
        return false;
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "device", file);
    json_add_signed(arguments, "size", (int64_t)bytes);
    bool is_done = control_call(socket, "block_resize", arguments, NULL, why);
    json_object_put(arguments);
    return is_done;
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

bool tool_grow_file(const char *file, const char *size, struct text *why)
{
    uint64_t bytes;
    return parse_new_size(file, false, size, &bytes, why) && resize_resting(file, bytes, why);
}

static bool grow(struct vm *vm, const char *wish, const char *size, struct text *why)
{
    struct vm_runner runner;
    struct stat found;
    uint64_t bytes;
    char file[PATH_MAX];
    // The lock comes first: a size that was checked before another resize could shrink the disk.
    vm_find_runner(vm, &runner);
    if (!runner.is_running && !vm_presence_take_stopped(vm, why))
        return false;
    int index = vm_disks_select_attached(vm, wish, why);
    if (index < 0)
        return false;
    if (!runner.is_running && vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED, "%s: the VM is saved; restore it before you resize a disk",
                  vm->name);
        return false;
    }
    if (stat(vm->disks[index], &found) != 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", wish, path_beneath_error_text(-errno));
        return false;
    }
    text_copy(file, sizeof(file), vm->disks[index]);
    if (vm_access_check(vm, file, why) == VM_ACCESS_DENIED)
        return false;
    if (!vm_uses_check_not_parent(file, why))
        return false;
    if (!parse_new_size(file, S_ISBLK(found.st_mode), size, &bytes, why))
        return false;
    if (!runner.is_running)
        return resize_resting(file, bytes, why);
    if (!resize_running(vm, file, bytes, why))
        return false;
    if (hardware_is_ahci_disk(&vm->machine.hardware, (unsigned)index))
        tool_say("The guest sees the new size of an AHCI disk at its next boot.");
    if (hardware_disk_bus(&vm->machine.hardware, (unsigned)index) == HARDWARE_BUS_NVME)
        tool_say("The guest sees the new size of an NVMe disk at its next boot.");
    return true;
}

static int resize(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 300);
    return grow(vm, options->second, options->third, &why) ? TOOL_EXIT_OK
                                                           : tool_fail_why(CODE_STORAGE, &why);
}

static int run_resize(const struct cli_call *call)
{
    return tool_on_vm(call, resize);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_resize_command = {
    .name = "resize",
    .operands = "NAME DISK SIZE",
    .summary = "Grow a disk of a VM, also while it runs",
    .notes = "DISK is the disk's file, or vda, vdb and so on if the VM is off or has one disk. "
             "SIZE is the new size, or +SIZE to add to it. "
             "VHD and VHDX disks can grow only while the VM is off. Partitions and file systems "
             "must be grown in the guest.",
    .examples = "lunvm disk resize web disk0.raw 80G\n"
                "lunvm disk resize web disk0.raw +20G\n",
    .options = {tool_outcome_options},
    .run = run_resize,
};
