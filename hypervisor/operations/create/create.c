// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/create/create.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/devices/resize.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/operations/settings/alter.h"
#include "hypervisor/storage/disk_import.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_uuid.h"

struct making {
    const struct create_wish *wish;
    const struct remarks *remarks;
    bool needs_uefi; // the first disk
    struct vm vm;
    char disk_names[MACHINE_DISKS_MAX][PATH_MAX];
    char medium_names[MACHINE_CDROMS_MAX][PATH_MAX];
};

// So that every node has it; NULL stays so.
static bool take_in(const char *directory, const char **path, const char *name, struct text *why)
{
    if (*path != NULL && !machine_file_take_in(directory, *path, name, why))
        return false;
    *path = *path != NULL ? name : NULL;
    return true;
}

// The one that the first disk was made for, unless it is said.
static bool choose_firmware(struct vm *vm, struct text *why)
{
    struct boot_options *boot = &vm->machine.boot;
    if (boot->kernel != NULL || boot->firmware != NULL)
        return true;
    if (hardware_has_level(&vm->machine.hardware, 2)) {
        vm->machine.hardware.uefi = HARDWARE_UEFI_ON;
        return true;
    }
    boot->firmware = DISK_FIRMWARE_UEFI;
    if (access(boot->firmware, F_OK) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING,
              "%s: the disk boots with UEFI, but %s is missing; install the package ovmf",
              vm->disks[0], boot->firmware);
    return false;
}

static bool take_in_firmware(const char *directory, struct machine_options *machine,
                             const struct remarks *remarks, struct text *why)
{
    const char *named = machine->boot.firmware;
    if (machine->hardware.uefi == HARDWARE_UEFI_OFF)
        return take_in(directory, &machine->boot.firmware, "firmware", why);
    machine->boot.firmware = NULL;
    if (!uefi_files_provide(directory, &machine->hardware, named, why))
        return false;
    firmware_warn_of_certificates(&machine->hardware, remarks);
    return true;
}

static bool add_disk(struct making *making, bool imports, const char *partial, const char *wish,
                     struct text *why)
{
    char *name = making->disk_names[making->vm.disk_count];
    making->vm.disks[making->vm.disk_count++] = name;
    if (!imports)
        return machine_disk_make(partial, wish, name, why);
    struct disk_imported disk;
    const struct disk_import import = {
        .directory = partial,
        .format = making->wish->format,
        .allowed = making->wish->allowed,
        .is_template = !making->wish->imports,
        .accepts_stale = making->wish->accepts_stale,
        .notes = making->wish->notes,
        .why = why,
    };
    if (!disk_import(&import, wish, &disk))
        return false;
    text_copy(name, PATH_MAX, disk.name);
    if (making->vm.disk_count == 1)
        making->needs_uefi = disk.needs_uefi;
    return true;
}

static bool grow_image(const struct making *making, const char *partial, struct text *why)
{
    const char *size = making->wish->image_size;
    TEXT(path, VM_PATH_BYTES);
    text_add(&path, "%s/%s", partial, making->disk_names[0]);
    return size == NULL || resize_file(path.bytes, size, why);
}

static bool add_medium(struct making *making, unsigned drive, const char *partial, struct text *why)
{
    struct machine_cdrom *cdrom = &making->vm.machine.cdroms[drive];
    const char *wish = cdrom->file;
    cdrom->file = wish != NULL ? making->medium_names[drive] : NULL;
    return wish == NULL || vm_medium_take_in(partial, wish, making->medium_names[drive], why);
}

// Before the directory has its name, so that no VM is ever seen without its declared ID.
static bool give_id(const struct making *making, const char *partial, struct text *why)
{
    struct persistent_id id;
    if (making->wish->id == NULL)
        return true;
    CLEANUP_CLOSE int folder = path_named_open(partial, O_RDONLY | O_DIRECTORY, 0);
    int result = folder >= 0 ? persistent_id_read(folder, &id) : folder;
    if (result == 0)
        result = persistent_id_parse(making->wish->id, id.text) ? persistent_id_give(folder, &id)
                                                                : -EINVAL;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: cannot give the VM its ID: %s",
                  making->wish->target, path_beneath_error_text(result));
    return result == 0;
}

static bool fill_new(void *context, const char *partial, struct text *why)
{
    struct making *making = context;
    const struct create_wish *wish = making->wish;
    struct vm *vm = &making->vm;
    struct boot_options *boot = &vm->machine.boot;
    vm->machine = wish->machine;
    vm_uuid_complete(&vm->machine.hardware);
    vm->memory = wish->memory;
    vm->on_disk_loss = wish->on_disk_loss;
    vm->on_host_shutdown = wish->on_host_shutdown;
    if (path_named_mkdir(partial, 0755) != 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", partial, strerror(errno));
        return false;
    }
    if (!give_id(making, partial, why) || !take_in(partial, &boot->kernel, "kernel", why) ||
        !take_in(partial, &boot->initrd, "initrd", why) || !add_medium(making, 0, partial, why) ||
        !add_medium(making, 1, partial, why))
        return false;
    if (wish->supply != NULL && !wish->supply(wish->supply_context, partial, vm, why))
        return false;
    const char *image = wish->image;
    if (image != NULL &&
        (!add_disk(making, true, partial, image, why) || !grow_image(making, partial, why)))
        return false;
    for (unsigned i = 0; i < wish->disk_count; i++) {
        if (!add_disk(making, wish->imports, partial, wish->disks[i], why))
            return false;
    }
    if (!cloud_init_create(&wish->cloud_init, vm, partial, wish->target, why))
        return false;
    if (making->needs_uefi && !wish->is_uefi_chosen && !choose_firmware(vm, why))
        return false;
    return take_in_firmware(partial, &vm->machine, making->remarks, why) &&
           vm_save(vm, partial, why) && labels_begin(partial, &wish->labels, why);
}

// Before the image is copied, which can take minutes.
static bool check_image_size(const struct create_wish *wish, struct text *why)
{
    static const struct value_rule rule = {.name = "--image-size", .example = "40G"};
    const char *size = wish->image_size;
    uint64_t bytes;
    if (size != NULL && wish->image == NULL)
        text_fail(why, CODE_SETTING, "--image-size needs --image; --disk SIZE adds an empty disk");
    return size == NULL ||
           (wish->image != NULL && value_parse_new_size(size, &rule, 0, &bytes, why));
}

bool create_check(const struct create_wish *wish, struct text *why)
{
    const struct machine_options *machine = &wish->machine;
    const struct boot_options *boot = &machine->boot;
    if (!vm_check_memory(vm_memory_sizes_of(machine, &wish->memory), (struct vm_memory_sizes){0},
                         why) ||
        !vm_check_hardware(machine, why) || !settings_check_engine(machine, why))
        return change_refuse(why);
    if (wish->image != NULL && wish->disk_count == MACHINE_DISKS_MAX)
        text_add(why, "a VM can have at most %d disks, including --image", MACHINE_DISKS_MAX);
    else if (boot->kernel == NULL && boot->initrd != NULL)
        text_add(why, "--initrd needs --kernel");
    else if (boot->kernel == NULL && boot->firmware == NULL && wish->disk_count == 0 &&
             wish->image == NULL && !machine->cdroms[0].is_present)
        text_add(why, "nothing to boot: give --kernel or a bootable --disk or --cdrom");
    else if (check_image_size(wish, why))
        return true;
    return change_refuse(why);
}

bool create_directory(const char *target,
                      bool (*fill)(void *context, const char *partial, struct text *why),
                      void *context, struct create_result *result, const struct remarks *remarks,
                      struct text *why)
{
    struct vm vm;
    TEXT(stays, PATH_MAX + 300);
    if (!remains_make_directory(target, fill, context, why) || !vm_load(&vm, target, why))
        return false;
    text_copy(result->directory, sizeof(result->directory), vm.directory);
    bool is_done = vm_check_devices(&vm, why) && card_pool_claim(&vm, vm_id_find, why);
    if (is_done) {
        vm_id_note(&vm);
        text_copy(result->id, sizeof(result->id), vm.id);
        result->hardware = vm.machine.hardware;
        rename_warn_if_hidden(&vm, remarks);
        firmware_warn_of_bus(&vm, remarks);
    } else if (!machine_directory_remove(vm.directory, &stays)) {
        remark_problem(remarks, "the refused VM could not be removed: %s", stays.bytes);
    }
    vm_unload(&vm);
    return is_done;
}

bool create_run(const struct create_wish *wish, struct create_result *result,
                const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct making *making = memory_new(sizeof(*making));
    *making = (struct making){.wish = wish, .remarks = remarks};
    return (wish->supply != NULL ||
            (create_check(wish, why) && machine_directory_check_new(wish->target, why))) &&
           create_directory(wish->target, fill_new, making, result, remarks, why);
}

void create_wish_release(struct create_wish *wish)
{
    cloud_init_release(&wish->cloud_init);
    labels_wish_release(&wish->labels);
}
