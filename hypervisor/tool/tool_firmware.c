// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_firmware.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/nvram/nvram_file.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_drives.h"

const struct cli_option tool_firmware_reset_options[] = {
    {.name = "reset-uefi", .help = "Discard the UEFI variables, including the boot entries"},
    {.name = "reset-tpm", .help = "Replace the TPM by a new one; what it has sealed is lost"},
    {0},
};

// The file is emptied and not removed, because an incremental backup does not record a removal.
static bool reset_tpm(const struct vm *vm, struct text *why)
{
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result = directory >= 0 ? nvram_file_write(directory, VM_TPM_STATE, NULL, 0) : directory;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s/" VM_TPM_STATE ": %s", vm->directory,
                  path_beneath_error_text(result));
    return result == 0;
}

bool tool_firmware_change(const struct vm *vm, const struct tool_options *options, struct text *why)
{
    enum hardware_uefi uefi = vm->machine.hardware.uefi;
    bool resets_uefi = tool_is_given(options, "reset-uefi");
    bool resets_tpm = tool_is_given(options, "reset-tpm");
    if ((resets_uefi || resets_tpm) && vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED,
                  "%s: the VM is saved, and its guest still uses what would be reset; restore "
                  "it and shut it down first",
                  vm->name);
        return false;
    }
    return (uefi == HARDWARE_UEFI_OFF || uefi_files_provide(vm->directory, &vm->machine.hardware,
                                                            options->machine.boot.firmware, why)) &&
           (!resets_uefi || uefi_files_reset(vm->directory, why)) &&
           (!resets_tpm || reset_tpm(vm, why));
}

// Not an error, because the VM may boot from another drive, or have another build of OVMF.
void tool_firmware_warn_of_bus(const struct vm *vm)
{
    const struct hardware *hardware = &vm->machine.hardware;
    enum hardware_bus bus = hardware_disk_bus(hardware, 0);
    if (hardware->uefi != HARDWARE_UEFI_OFF && vm->disk_count > 0 && !uefi_can_boot_from(bus))
        tool_say("warning: Debian's OVMF cannot boot from %s, which the first disk is on; put the "
                 "boot disk on ahci, nvme, virtio or virtio-scsi with `lunvm set --disk-bus`",
                 vm_bus_names[bus]);
}

static bool load_default_variables(struct machine_options *machine, struct text *why)
{
    int shared = nvram_create();
    struct nvram *variables = shared >= 0 ? nvram_map(shared) : NULL;
    CLEANUP_CLOSE int file =
        variables != NULL ? open(UEFI_HOST_VARIABLES, O_RDONLY | O_CLOEXEC) : -1;
    int result = file >= 0 ? nvram_file_read(file, variables) : -errno;
    if (result != 0)
        text_fail(why, code_of_errno(result), UEFI_HOST_VARIABLES ": %s", strerror(-result));
    bool is_loaded = result == 0 && uefi_check_variables(variables, UEFI_HOST_VARIABLES, why) &&
                     uefi_apply_secure_boot(variables, machine->hardware.uefi, why);
    machine->files[MACHINE_FILE_VARIABLES] = shared;
    nvram_unmap(variables);
    return is_loaded;
}

bool tool_firmware_prepare_run(struct machine_options *machine, struct text *why)
{
    if (machine->hardware.has_tpm) {
        text_fail(why, CODE_UNSUPPORTED,
                  "--tpm needs a VM with a directory; use `lunvm create` and `lunvm start`");
        return false;
    }
    if (machine->hardware.uefi == HARDWARE_UEFI_OFF)
        return true;
    machine->boot.uefi_code = uefi_choose_code(&machine->hardware, machine->boot.firmware, why);
    return machine->boot.uefi_code != NULL && load_default_variables(machine, why);
}

// In a child, because a process has only one line to another node, and ending it takes a moment.
static bool ask_for_flush(const struct vm *vm)
{
    TEXT(why, VM_PATH_BYTES);
    pid_t child = fork();
    if (child != 0)
        return child_reap(child) == 0;
    int socket = vm_connect(vm, "control", &why);
    _exit(socket >= 0 && control_call(socket, "nvram-flush", NULL, NULL, &why) ? 0 : 1);
}

void tool_firmware_flush(const struct vm *vm)
{
    const struct hardware *hardware = &vm->machine.hardware;
    struct vm_runner runner;
    if (hardware->uefi == HARDWARE_UEFI_OFF && !hardware->has_tpm)
        return;
    vm_find_runner(vm, &runner);
    if (runner.is_running && !ask_for_flush(vm))
        tool_say("%s: warning: the guest's latest changes to its UEFI variables or TPM may be "
                 "missing; see the VM's log in /run/lunvm on %s",
                 vm->name, runner.node);
}
