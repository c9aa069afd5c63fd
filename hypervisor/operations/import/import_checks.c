// SPDX-License-Identifier: Apache-2.0
// What would otherwise fail only while the disks are copied, or afterwards.
#include <errno.h>
#include <libgen.h>
#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/operations/settings/alter.h"
#include "hypervisor/storage/import/import_drivers.h"
#include "hypervisor/storage/import/source_chain.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/trash/trash.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"

enum { WHY_BYTES = 3 * PATH_MAX, SMALL_SECTOR_BYTES = 512 };

// --- the options ---------------------------------------------------------------------------------

static void check_file(struct import_plan *plan, const char *path, bool is_medium)
{
    char resolved[PATH_MAX];
    TEXT(why, WHY_BYTES);
    int result = path != NULL ? path_named_resolve(path, R_OK, resolved) : 0;
    if (result < 0)
        import_plan_add_problem(plan, "%s: %s", path, path_beneath_error_text(result));
    else if (path != NULL && is_medium && !vm_medium_check(resolved, &why))
        import_plan_add_problem(plan, "%s", why.bytes);
}

// A copy of disks that are being written is corrupt. A warm import has checks of its own.
static void check_stopped(struct import_plan *plan)
{
    const struct source *source = plan->source;
    TEXT(why, WHY_BYTES);
    if (source->vm.is_suspended && !source->accepts_stale)
        import_plan_add_problem(plan,
                                "the VM is suspended, so its disks lack what is in its memory; "
                                "resume it and shut it down, or " DISK_STALE_ADVICE);
    if (source->stage != SOURCE_COLD || source_verify_stopped(source, &why))
        return;
    if (source->accepts_stale || why.code != CODE_FILE_IN_USE)
        text_add(source->notes, NOTE_WARNING "%s.\n", why.bytes);
    else
        import_plan_add_problem(plan, "%s, or " DISK_STALE_ADVICE, why.bytes);
}

void import_plan_check_options(struct import_plan *plan)
{
    const struct machine_options *machine = &plan->create.machine;
    const struct source_vm *vm = &plan->source->vm;
    TEXT(drivers, WHY_BYTES);
    check_file(plan, machine->boot.kernel, false);
    check_file(plan, machine->boot.initrd, false);
    check_file(plan, machine->boot.firmware, false);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++)
        check_file(plan, machine->cdroms[i].file, true);
    if (machine->boot.kernel == NULL && machine->boot.initrd != NULL)
        import_plan_add_problem(plan, "--initrd needs --kernel");
    for (unsigned i = 0; i < machine->card_count && !plan->wish->is_for_libvirt; i++) {
        TEXT(why, WHY_BYTES);
        if (machine->cards[i].tap != NULL && !vm_check_tap_name(machine->cards[i].tap, &why))
            import_plan_add_problem(plan, "%s", why.bytes);
    }
    for (unsigned i = 0; i < plan->nic_count && plan->wish->is_for_libvirt; i++) {
        if (plan->nics[i].card.slot != 0)
            import_plan_add_problem(plan, "a NIC's slot= cannot be used with --libvirt");
    }
    if (plan->wish->adds_drivers && !import_drivers_check(plan->is_windows, &drivers))
        import_plan_add_problem(plan, "%s", drivers.bytes);
    if (vm->disk_count > MACHINE_DISKS_MAX && !plan->wish->is_for_libvirt)
        import_plan_add_problem(plan,
                                "%u disks are more than the %d that lunvm supports; use --libvirt, "
                                "or leave some out with --disk-file DISK=none",
                                vm->disk_count, MACHINE_DISKS_MAX);
    if (vm->disk_count == 0 && !plan->wish->also_chosen.cdroms[0] && machine->boot.kernel == NULL)
        import_plan_add_problem(plan, "the VM has no disk, so there is nothing to boot");
    check_stopped(plan);
}

// --- the disks -----------------------------------------------------------------------------------

static bool is_same_device(const char *one, const char *other)
{
    struct stat a, b;
    return *one == '/' && *other == '/' && stat(one, &a) == 0 && stat(other, &b) == 0 &&
           a.st_rdev == b.st_rdev;
}

// QEMU has large sectors only on virtio disks, and a raw file does not record them for lunvm.
static void check_disk(struct import_plan *plan, unsigned index)
{
    const struct import_disk *disk = &plan->disks[index];
    const char *label = plan->source->vm.disks[index].label;
    if (disk->file.sector_bytes > SMALL_SECTOR_BYTES && plan->source->wants_raw &&
        !(plan->wish->is_for_libvirt && disk->bus == HARDWARE_BUS_VIRTIO))
        import_plan_add_problem(plan, "disk %s: it has 4096-byte sectors; %s", label,
                                plan->wish->is_for_libvirt ? "give --disk-bus virtio"
                                                           : "import it without --virt-v2v");
    if (plan->wish->adds_drivers && disk->file.name[0] == '/')
        import_plan_add_problem(plan, "--virt-v2v would change %s, which is not a copy",
                                disk->file.name);
    for (unsigned i = 0; i < index; i++) {
        if (is_same_device(plan->disks[i].file.name, disk->file.name))
            import_plan_add_problem(plan, "%s: the VM would have this disk twice", disk->file.name);
    }
}

bool import_plan_find_folder(const struct import_plan *plan, char folder[PATH_MAX])
{
    char copy[PATH_MAX];
    if (!plan->has_target)
        return false;
    text_copy(copy, sizeof(copy), plan->directory);
    text_copy(folder, PATH_MAX, dirname(copy));
    if (access(folder, F_OK) != 0) { // a dry run has not made vms/
        text_copy(copy, sizeof(copy), folder);
        text_copy(folder, PATH_MAX, dirname(copy));
    }
    return true;
}

struct space_need {
    uint64_t least_bytes, most_bytes;
};

static struct space_need add_up(const struct import_plan *plan, const char *folder)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    struct space_need space = {plan->batch->space_bytes, plan->batch->space_bytes};
    struct stat found = {0};
    TEXT(inside, PATH_MAX + 2);
    text_add(&inside, "%s/.", folder);
    mount_type_find_volume(inside.bytes, &volume);
    stat(folder, &found);
    for (unsigned i = 0; i < plan->source->vm.disk_count; i++) {
        const struct disk_imported *disk = &plan->disks[i].file;
        if (volume.count > 0 && disk->clone_device == found.st_dev)
            continue;
        space.least_bytes += disk->space_bytes_min;
        space.most_bytes += disk->space_bytes_max;
    }
    return space;
}

static bool find_space(struct import_plan *plan, const char *folder, uint64_t bytes,
                       uint64_t *free_bytes)
{
    if (trash_find_space(folder, bytes, plan->wish->is_dry_run, free_bytes))
        return true;
    import_plan_add_problem(plan, "%s: %s", folder, strerror(errno));
    return false;
}

// Zeroes take no space, so a thick disk may well fit. Its data is read only if that is in doubt.
static void check_space(struct import_plan *plan, const char *folder)
{
    uint64_t free_bytes;
    TEXT(needed, 32);
    TEXT(left, 32);
    TEXT(ignored, 1); // the first inspection has succeeded, and the copy reads it all
    if (!find_space(plan, folder, 0, &free_bytes))
        return;
    bool is_carried = plan->batch->count > 1 && plan->wish->is_dry_run; // to the next VM
    if (add_up(plan, folder).most_bytes <= free_bytes && !is_carried)
        return;
    plan->source->counts_data = true;
    for (unsigned i = 0; i < plan->source->vm.disk_count; i++)
        source_inspect_disk(plan->source, i, &plan->disks[i].file, &ignored);
    struct space_need space = add_up(plan, folder);
    if (!find_space(plan, folder, space.least_bytes, &free_bytes))
        return;
    bool is_too_much = space.least_bytes > free_bytes;
    text_add_size(&needed, is_too_much ? space.least_bytes : space.most_bytes);
    text_add_size(&left, free_bytes);
    if (is_too_much) {
        plan->problem_code = code_of_errno(ENOSPC);
        import_plan_add_problem(plan, "%s: %s: the disks need %s, and %s is free", folder,
                                strerror(ENOSPC), needed.bytes, left.bytes);
    } else if (space.most_bytes > free_bytes) {
        text_add(plan->source->notes,
                 NOTE_WARNING "the disks may need up to %s, and %s has %s free.\n", needed.bytes,
                 folder, left.bytes);
    }
    if (is_carried && !is_too_much)
        plan->batch->space_bytes = space.least_bytes;
}

void import_plan_check_result(struct import_plan *plan)
{
    const struct machine_options *machine = &plan->create.machine;
    char folder[PATH_MAX];
    TEXT(why, WHY_BYTES);
    for (unsigned i = 0; i < plan->source->vm.disk_count; i++)
        check_disk(plan, i);
    if (!plan->wish->is_for_libvirt &&
        (!vm_check_memory(vm_memory_sizes_of(machine, &plan->create.memory),
                          (struct vm_memory_sizes){0}, &why) ||
         !vm_check_hardware(machine, &why) || !settings_check_engine(machine, &why) ||
         (machine->hardware.uefi != HARDWARE_UEFI_OFF &&
          uefi_choose_code(&machine->hardware, machine->boot.firmware, &why) == NULL)))
        import_plan_add_problem(plan, "%s", why.bytes);
    if (plan->problems.count > 0 || !import_plan_find_folder(plan, folder))
        return;
    if (access(folder, W_OK | X_OK) != 0)
        import_plan_add_problem(plan, "%s: %s", folder, strerror(errno));
    else
        check_space(plan, folder);
}
