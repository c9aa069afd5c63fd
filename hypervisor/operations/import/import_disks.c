// SPDX-License-Identifier: Apache-2.0
// The disks in the plan of an import: their files, their order and their buses.
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/vm/vm_drives.h"

enum { IDE_DISKS_MAX = 4 };

// --- the options ---------------------------------------------------------------------------------

static bool list_labels(const struct source_vm *vm, struct text *why)
{
    for (unsigned i = 0; i < vm->disk_count; i++)
        text_add(why, "%s '%s'", i > 0 ? "," : "", vm->disks[i].label);
    return false;
}

// `value` is LABEL=FILE, and both may hold an equals sign.
static bool place_disk(struct source *source, const char *value, struct text *why)
{
    const struct source_vm *vm = &source->vm;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        size_t length = strlen(vm->disks[i].label);
        if (strncasecmp(value, vm->disks[i].label, length) != 0 || value[length] != '=')
            continue;
        const char *file = value + length + 1;
        source_place_disk(source, i, strcasecmp(file, "none") == 0 ? NULL : file);
        return true;
    }
    text_fail(why, CODE_IMPORT,
              "invalid --disk-file '%.200s': use DISK=FILE or DISK=none; the disks are", value);
    return list_labels(vm, why);
}

// A label wins over the name of a file, which must be that of one disk only.
static bool take_boot_disk(struct source *source, const char *value, struct text *why)
{
    struct source_vm *vm = &source->vm;
    unsigned found = 0, count = 0;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *path = source->places[i].path;
        if (strcasecmp(value, vm->disks[i].label) == 0) {
            found = i;
            count = 1;
            break;
        }
        if (*value != '\0' &&
            source_names_match(path != NULL ? path : vm->disks[i].file, source_last_name(value))) {
            found = i;
            count++;
        }
    }
    if (count != 1) {
        text_fail(why, CODE_IMPORT, "invalid --boot-disk '%.200s': the disks are", value);
        return list_labels(vm, why);
    }
    source_put_disk_first(source, found);
    vm->names_boot_disk = true;
    return true;
}

bool import_plan_take_disk_options(struct import_plan *plan, struct text *why)
{
    const struct import_wish *wish = plan->wish;
    for (size_t i = 0; i < wish->disk_files.count; i++) {
        if (!place_disk(plan->source, wish->disk_files.each[i], why))
            return false;
    }
    return wish->boot_disk == NULL || take_boot_disk(plan->source, wish->boot_disk, why);
}

// --- the boot disk -------------------------------------------------------------------------------

static enum vhd_bios_boot judge(const struct import_plan *plan, unsigned index)
{
    const struct disk_imported *disk = &plan->disks[index].file;
    enum vhd_bios_boot for_uefi = disk->has_efi ? VHD_BIOS_LOADER : VHD_BIOS_NOTHING;
    if (plan->create.machine.hardware.uefi != HARDWARE_UEFI_OFF)
        return for_uefi;
    if (disk->needs_uefi)
        return plan->detects_firmware ? for_uefi : VHD_BIOS_NOTHING;
    return disk->bios;
}

static void put_first(struct import_plan *plan, unsigned index)
{
    struct import_disk disk = plan->disks[index];
    memmove(plan->disks + 1, plan->disks, index * sizeof(disk));
    plan->disks[0] = disk;
    source_put_disk_first(plan->source, index);
}

// The firmware of the source kept its boot order in a file of its own, which is not read. A BIOS
// tries only the first disk.
static void choose_boot_disk(struct import_plan *plan)
{
    const struct source_vm *vm = &plan->source->vm;
    struct text *notes = plan->source->notes;
    unsigned best = 0, equals = 0;
    for (unsigned i = 1; i < vm->disk_count; i++)
        best = judge(plan, i) > judge(plan, best) ? i : best;
    for (unsigned i = 0; i < vm->disk_count; i++)
        equals += judge(plan, i) == judge(plan, best);
    if (vm->names_boot_disk) {
        if (judge(plan, 0) == VHD_BIOS_NOTHING && judge(plan, best) > VHD_BIOS_CODE)
            text_add(notes,
                     NOTE_WARNING
                     "the VM boots from %s, but only %s looks bootable; see --boot-disk.\n",
                     vm->disks[0].label, vm->disks[best].label);
        return;
    }
    put_first(plan, best);
    if (equals > 1)
        text_add(notes,
                 NOTE_WARNING
                 "the source does not name its boot disk, and the disks do not show it. "
                 "The VM boots from %s; see --boot-disk.\n",
                 vm->disks[0].label);
    else if (best > 0)
        text_add(notes, "The disk %s comes first, because it is the one to boot from.\n",
                 vm->disks[0].label);
}

void import_plan_inspect_disks(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    bool has_all = plan->source->is_unpacked || !source_is_packed(plan->source);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        TEXT(why, 2 * PATH_MAX);
        if (!source_inspect_disk(plan->source, i, &plan->disks[i].file, &why)) {
            import_plan_add_problem(plan, "disk %s: %s (see --disk-file)", vm->disks[i].label,
                                    why.bytes);
            has_all = false;
        }
        if (plan->disks[i].file.image_count > 1)
            source_omit(vm, "snapshots: each disk has its current state");
    }
    if (has_all && vm->disk_count > 1 && !plan->wish->also_chosen.kernel)
        choose_boot_disk(plan);
}

// --- buses ---------------------------------------------------------------------------------------

// Before Vista.
static bool lacks_ahci(const char *guest)
{
    static const char *const names[] = {"winxp",     "winnet",      "win2000",    "winnt",
                                        "windowsxp", "windows2000", "windows2003"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strncasecmp(guest, names[i], strlen(names[i])) == 0)
            return true;
    }
    return false;
}

// A guest has a virtio driver in its boot path only if it has booted from such a disk before.
static enum hardware_bus choose_bus(const struct import_plan *plan, unsigned index)
{
    const struct source_disk *disk = &plan->source->vm.disks[index];
    if (plan->wish->also_chosen.disk_bus)
        return hardware_disk_bus(&plan->create.machine.hardware, index);
    if (plan->wish->adds_drivers || disk->is_virtio)
        return HARDWARE_BUS_VIRTIO;
    return import_plan_is_on_qemu(plan) ? import_bus_on_qemu(disk) : HARDWARE_BUS_AHCI;
}

static void omit_controller(struct import_plan *plan, unsigned index)
{
    const struct source_disk *disk = &plan->source->vm.disks[index];
    const char *bus = import_plan_bus_name(plan, index);
    bool is_kept = disk->controller != SOURCE_OTHER
                       ? plan->disks[index].bus == import_bus_on_qemu(disk)
                       : strcmp(strcmp(disk->bus, "sata") == 0 ? "ahci" : disk->bus, bus) == 0;
    if (!is_kept && disk->bus[0] != '\0')
        source_omit(&plan->source->vm, "the %s controller: %s takes its place", disk->bus, bus);
}

void import_plan_choose_buses(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    for (unsigned i = 0; i < vm->disk_count; i++)
        plan->disks[i].bus = choose_bus(plan, i);
    for (unsigned i = 0; i < vm->disk_count && i < MACHINE_DISKS_MAX; i++)
        vm_set_disk_bus(&plan->create.machine.hardware, i, plan->disks[i].bus);
    import_plan_fit_boot_disk(plan);
    bool is_old = plan->disks[0].bus == HARDWARE_BUS_AHCI && lacks_ahci(vm->guest);
    plan->needs_ide = is_old && plan->wish->is_for_libvirt && vm->disk_count <= IDE_DISKS_MAX;
    if (is_old && !plan->needs_ide)
        text_add(plan->source->notes,
                 NOTE_WARNING "this Windows has no AHCI driver of its own. With "
                              "--libvirt, it gets up to four IDE disks.\n");
    for (unsigned i = 0; i < vm->disk_count; i++)
        omit_controller(plan, i);
}

const char *import_plan_bus_name(const struct import_plan *plan, unsigned index)
{
    enum hardware_bus bus = plan->disks[index].bus;
    return bus == HARDWARE_BUS_AHCI && plan->needs_ide ? "ide" : vm_bus_names[bus];
}
