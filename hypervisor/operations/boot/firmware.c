// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/boot/firmware.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/vm/nvram/nvram_file.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_drives.h"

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

static bool update_certificates(const struct vm *vm, const struct remarks *remarks,
                                struct text *why)
{
    TEXT(added, NAME_MAX);
    if (!uefi_update_certificates(vm, &added, why))
        return false;
    if (added.length > 0)
        remark_note(remarks, "%s: added %s", vm->name, added.bytes);
    else if (uefi_has_keys(vm))
        remark_note(remarks, "%s already has the 2023 certificates", vm->name);
    else
        remark_note(remarks,
                    "%s has no Secure Boot keys yet; it gets them at its first start with --uefi "
                    "secure, with the 2023 certificates of that host",
                    vm->name);
    return true;
}

void firmware_warn_of_certificates(const struct hardware *hardware, const struct remarks *remarks)
{
    TEXT(why, PATH_MAX);
    if (hardware->uefi == HARDWARE_UEFI_SECURE && !uefi_check_certificates(&why))
        remark_warning(remarks,
                       "%s. Without them the VM refuses boot loaders that have only the new "
                       "signature; `lunvm set --update-certificates` adds them later",
                       why.bytes);
}

bool firmware_check(const struct vm *vm, struct firmware_wish wish, struct text *why)
{
    if (!wish.updates_certificates || vm->machine.hardware.uefi != HARDWARE_UEFI_OFF)
        return true;
    text_fail(why, CODE_SETTING, "%s: --update-certificates needs a VM with --uefi", vm->name);
    return false;
}

bool firmware_change(const struct vm *vm, struct firmware_wish wish, const struct remarks *remarks,
                     struct text *why)
{
    enum hardware_uefi uefi = vm->machine.hardware.uefi;
    bool resets_uefi = wish.resets_uefi, resets_tpm = wish.resets_tpm;
    bool updates = wish.updates_certificates;
    if (!firmware_check(vm, wish, why))
        return false;
    if ((resets_uefi || resets_tpm || updates) && vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED,
                  "%s: the VM is saved, and its guest still uses what would be %s; restore "
                  "it and shut it down first",
                  vm->name, updates ? "changed" : "reset");
        return false;
    }
    return (uefi == HARDWARE_UEFI_OFF ||
            uefi_files_provide(vm->directory, &vm->machine.hardware, wish.code, why)) &&
           (!resets_uefi || uefi_files_reset(vm->directory, why)) &&
           (!updates || update_certificates(vm, remarks, why)) &&
           (!resets_tpm || reset_tpm(vm, why));
}

// Not an error, because the VM may boot from another drive, or have another build of OVMF.
void firmware_warn_of_bus(const struct vm *vm, const struct remarks *remarks)
{
    const struct hardware *hardware = &vm->machine.hardware;
    enum hardware_bus bus = hardware_disk_bus(hardware, 0);
    if (hardware->uefi != HARDWARE_UEFI_OFF && vm->disk_count > 0 && !uefi_can_boot_from(bus))
        remark_warning(remarks,
                       "Debian's OVMF cannot boot from %s, which the first disk is on; put the "
                       "boot disk on ahci, nvme, virtio or virtio-scsi with `lunvm set --disk-bus`",
                       vm_bus_names[bus]);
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

void firmware_flush(const struct vm *vm, const struct remarks *remarks)
{
    const struct hardware *hardware = &vm->machine.hardware;
    struct vm_runner runner;
    if (hardware->uefi == HARDWARE_UEFI_OFF && !hardware->has_tpm)
        return;
    vm_find_runner(vm, &runner);
    if (runner.is_running && !ask_for_flush(vm))
        remark_notice(remarks,
                      "%s: warning: the guest's latest changes to its UEFI variables or TPM may be "
                      "missing; see the VM's log in /run/lunvm on %s",
                      vm->name, runner.node);
}
