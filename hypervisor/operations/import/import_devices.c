// SPDX-License-Identifier: Apache-2.0
// A guest surely has drivers for the devices that it had, so on QEMU it keeps them.
#include <strings.h>

#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_drives.h"

bool import_plan_is_on_qemu(const struct import_plan *plan)
{
    return plan->create.machine.hardware.engine == HARDWARE_ENGINE_QEMU;
}

enum hardware_bus import_bus_on_qemu(const struct source_disk *disk)
{
    static const enum hardware_bus buses[] = {
        [SOURCE_OTHER] = HARDWARE_BUS_AHCI,      [SOURCE_VIRTIO_SCSI] = HARDWARE_BUS_VIRTIO_SCSI,
        [SOURCE_PVSCSI] = HARDWARE_BUS_PVSCSI,   [SOURCE_LSI_53C895A] = HARDWARE_BUS_LSI,
        [SOURCE_LSI_SAS] = HARDWARE_BUS_LSI_SAS, [SOURCE_NVME] = HARDWARE_BUS_NVME,
    };
    return buses[disk->controller];
}

enum card_model import_model_on_qemu(const struct source_nic *nic)
{
    return strcasecmp(nic->model, "vmxnet3") == 0  ? CARD_VMXNET3
           : strcasecmp(nic->model, "e1000e") == 0 ? CARD_E1000E
                                                   : CARD_E1000;
}

// The drives stay, so that the guest's drive letters do, but their images are not copied.
void import_plan_cdroms(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct machine_cdrom *drives = plan->create.machine.cdroms;
    for (unsigned i = 0; i < vm->cdrom_count; i++) {
        bool is_kept = import_plan_is_on_qemu(plan) && i < MACHINE_CDROMS_MAX &&
                       !plan->wish->also_chosen.cdroms[i] && (i == 0 || drives[0].is_present);
        if (is_kept)
            drives[i].is_present = true;
        source_omit(vm, "%sCD-ROM drive %s", is_kept ? "the medium of " : "", vm->cdroms[i]);
    }
}

void import_plan_fit_boot_disk(struct import_plan *plan)
{
    struct hardware *hardware = &plan->create.machine.hardware;
    enum hardware_bus bus = plan->disks[0].bus;
    if (hardware->uefi == HARDWARE_UEFI_OFF || plan->wish->also_chosen.disk_bus ||
        uefi_can_boot_from(bus))
        return;
    text_add(plan->source->notes,
             "The UEFI firmware cannot boot from %s, so the first disk is on AHCI.\n",
             vm_bus_names[bus]);
    plan->disks[0].bus = HARDWARE_BUS_AHCI;
    for (unsigned i = 0; i < plan->source->vm.disk_count && i < MACHINE_DISKS_MAX; i++)
        vm_set_disk_bus(hardware, i, plan->disks[i].bus);
}

static void advise_qemu(const struct import_plan *plan)
{
    const struct source_vm *vm = &plan->source->vm;
    const char *bus = NULL, *model = NULL;
    for (unsigned i = 0; i < vm->disk_count && bus == NULL; i++) {
        if (import_bus_on_qemu(&vm->disks[i]) != HARDWARE_BUS_AHCI)
            bus = vm_bus_names[import_bus_on_qemu(&vm->disks[i])];
    }
    for (unsigned i = 0; i < vm->nic_count && model == NULL; i++) {
        if (import_model_on_qemu(&vm->nics[i]) != CARD_E1000)
            model = card_model_names[import_model_on_qemu(&vm->nics[i])];
    }
    if (bus != NULL || model != NULL)
        text_add(plan->source->notes,
                 "The compact engine replaces the source's %s%s%s. If the guest has no other "
                 "drivers, import it with --engine qemu, which keeps such devices.\n",
                 bus != NULL ? bus : "", bus != NULL && model != NULL ? " and " : "",
                 model != NULL ? model : "");
}

void import_plan_advise(const struct import_plan *plan)
{
    const struct machine_options *machine = &plan->create.machine;
    TEXT(why, 300);
    if (plan->wish->is_for_libvirt || plan->wish->adds_drivers)
        return;
    if (!import_plan_is_on_qemu(plan) && !plan->wish->chosen.engine)
        advise_qemu(plan);
    if (!engine_can(engine_of(machine), machine, ENGINE_MOVES, &why))
        text_add(plan->source->notes, NOTE_WARNING "%s. See --disk-bus.\n", why.bytes);
}
