// SPDX-License-Identifier: Apache-2.0
// Verbs that change what a machine is, while it is off: nobody can start it meanwhile.
#include "base/text.h"
#include "hypervisor/storage/disk_writers.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

// --- set -----------------------------------------------------------------------------------------

static bool alter_settings(struct vm *vm, const struct tool_options *options, struct text *why)
{
    const struct machine_options *wanted = &options->machine;
    struct machine_options *machine = &vm->machine;
    if (tool_is_given(options, 'm'))
        machine->memory_bytes = wanted->memory_bytes;
    if (tool_is_given(options, 'x'))
        machine->memory_max_bytes = wanted->memory_max_bytes;
    if (tool_is_given(options, 'R'))
        vm->memory.reserved_bytes = options->memory.reserved_bytes;
    if (tool_is_given(options, 'L'))
        vm->memory.limit_bytes = options->memory.limit_bytes;
    if (tool_is_given(options, 'S'))
        vm->memory.shares = options->memory.shares;
    if (tool_is_given(options, 'P'))
        machine->pages = wanted->pages;
    if (tool_is_given(options, 'c'))
        machine->vcpu_count = wanted->vcpu_count;
    if (tool_is_given(options, 's'))
        machine->vsock_cid = wanted->vsock_cid;
    if (tool_is_given(options, 'a'))
        machine->boot.command_line = wanted->boot.command_line;
    if (tool_is_given(options, 'l'))
        vm->on_disk_loss = (enum vm_loss)options->on_disk_loss;
    if (tool_is_given(options, 'i') && !tool_is_given(options, 'k') &&
        machine->boot.kernel == NULL) {
        text_add(why, "%s: an initrd needs a kernel, and this VM has none", vm->name);
        return false;
    }
    if (tool_is_given(options, 'k')) {
        if (!machine_file_take_in(vm->directory, wanted->boot.kernel, "kernel", why))
            return false;
        machine->boot.kernel = "kernel";
    }
    if (tool_is_given(options, 'F')) {
        if (!machine_file_take_in(vm->directory, wanted->boot.firmware, "firmware", why))
            return false;
        machine->boot.firmware = "firmware";
    }
    if (tool_is_given(options, 'i')) {
        if (!machine_file_take_in(vm->directory, wanted->boot.initrd, "initrd", why))
            return false;
        machine->boot.initrd = "initrd";
    }
    return true;
}

static int set(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 200);
    bool is_done =
        vm_take(vm, &why) && alter_settings(vm, options, &why) && vm_save(vm, vm->directory, &why);
    return is_done ? TOOL_EXIT_OK : tool_fail("%s", why.bytes);
}

// --- delete --------------------------------------------------------------------------------------

static int delete (struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 200);
    (void)options;
    if (!vm_take(vm, &why) || !disk_exports_prove_idle(vm, &why))
        return tool_fail("%s", why.bytes);
    const char *written = disk_find_written(vm);
    if (written != NULL)
        return tool_fail("%s: another program, such as QEMU, has this disk open for writing",
                         written);
    card_pool_release(vm);
    return machine_directory_remove(vm->directory, &why) ? TOOL_EXIT_OK
                                                         : tool_fail("%s", why.bytes);
}

int tool_set(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, set);
}

int tool_delete(const struct tool_verb *verb, int argc, char **argv)
{
    return tool_on_vm(verb, argc, argv, delete);
}
