// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/settings/define.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/operations/settings/alter.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/files/revision.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/vm/vm_parts.h"
#include "hypervisor/vm/vm_uuid.h"

// --- a description that makes sense --------------------------------------------------------------

// On the volume, where every node has it; a whole LUN is seen by all, too.
static bool has_file(const struct vm *vm, const char *path, struct text *why)
{
    struct stat found, directory;
    if (path == NULL)
        return true;
    if (stat(path, &found) != 0 || stat(vm->directory, &directory) != 0)
        text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    else if (found.st_dev != directory.st_dev && !S_ISBLK(found.st_mode))
        text_fail(why, CODE_NO_VOLUME,
                  "%s: the file is not on the same volume as %s; copy it there", path,
                  vm->directory);
    return why->length == 0;
}

static bool has_files(const struct vm *vm, struct text *why)
{
    const struct boot_options *boot = &vm->machine.boot;
    bool has_all = has_file(vm, boot->kernel, why) && has_file(vm, boot->initrd, why) &&
                   has_file(vm, boot->firmware, why) &&
                   has_file(vm, vm->machine.cdroms[0].file, why) &&
                   has_file(vm, vm->machine.cdroms[1].file, why);
    for (unsigned i = 0; i < vm->disk_count && has_all; i++)
        has_all = has_file(vm, vm->disks[i], why);
    return has_all;
}

// Against the stored description, if that can be loaded.
static bool check_memory(const struct vm *vm, struct text *why)
{
    struct vm stored;
    struct vm_memory_sizes before = {0};
    TEXT(ignored, 1); // a new VM has no description, and a damaged one is being replaced
    if (vm_load(&stored, vm->directory, &ignored)) {
        before = vm_memory_sizes_of(&stored.machine, &stored.memory);
        vm_unload(&stored);
    }
    return vm_check_memory(vm_memory_sizes_of(&vm->machine, &vm->memory), before, why);
}

// A description without a UUID keeps the stored one, so that defining a VM again changes nothing.
static void complete_uuid(struct vm *vm)
{
    struct hardware *hardware = &vm->machine.hardware;
    struct vm stored;
    TEXT(uuid, 40);
    TEXT(ignored, 1); // a new VM has no description, and a damaged one is being replaced
    vm_uuid_format(hardware, &uuid);
    if (uuid.length == 0 && hardware_has_level(hardware, 2) &&
        vm_load(&stored, vm->directory, &ignored)) {
        memcpy(hardware->uuid, stored.machine.hardware.uuid, sizeof(hardware->uuid));
        vm_unload(&stored);
    }
    vm_uuid_complete(hardware);
}

static void inherit_slots(struct vm *vm, const struct vm *stored)
{
    struct machine_options *machine = &vm->machine;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        int index = machine->disk_slots[i] == 0 ? vm_find_disk(stored, vm->disks[i]) : -1;
        unsigned slot = index >= 0 ? stored->machine.disk_slots[index] : 0;
        if (slot != 0 && (pci_places_used(machine, vm->disk_count) >> slot & 1) == 0)
            machine->disk_slots[i] = (uint8_t)slot;
    }
    // As if all NICs had been detached: those that are named again return to their slots.
    struct machine_options emptied = stored->machine;
    for (unsigned i = 0; i < emptied.card_count; i++)
        pci_places_remove_card(&emptied, i);
    memcpy(machine->former_cards, emptied.former_cards, sizeof(machine->former_cards));
}

// The same for a device without a slot.
static void complete_slots(struct vm *vm)
{
    struct vm stored;
    TEXT(ignored, 1); // a new VM has no description, and a damaged one is being replaced
    if (pci_places_are_kept(&vm->machine) && vm_load(&stored, vm->directory, &ignored)) {
        inherit_slots(vm, &stored);
        vm_unload(&stored);
    }
    pci_places_complete(&vm->machine, vm->disk_count, 0);
}

// `edited`: NULL, or the description that the file began as.
static bool replace(const char *directory, int input, const char *file, const struct vm *edited,
                    struct text *why)
{
    struct vm vm;
    if (!vm_read(&vm, input, file, directory, why))
        return false;
    complete_uuid(&vm);
    complete_slots(&vm);
    bool is_saved = has_files(&vm, why) && vm_check_description(&vm, why) &&
                    settings_check_engine(&vm.machine, why) && check_memory(&vm, why) &&
                    vm_access_grant_new(&vm, edited, why) &&
                    card_pool_claim(&vm, vm_id_find, why) && vm_save(&vm, directory, why);
    vm_unload(&vm);
    return is_saved;
}

// --- define and edit-----------------------------------------------------------------------------

// Another `define` may have had the lock first.
static void remove_unless_defined(const struct vm *vm)
{
    CLEANUP_CLOSE int description = vm_open(vm, VM_DESCRIPTION, O_PATH, 0);
    if (description != -ENOENT)
        return;
    vm_remove_file(vm, VM_LOCK);
    rmdir(vm->directory);
}

bool define_run(const char *target, const char *file, const char *revision, struct text *why)
{
    struct vm vm;
    CLEANUP_CLOSE int input = vm_open_input(file, why);
    if (input < 0)
        return false;
    bool is_new = path_named_mkdir(target, 0755) == 0;
    if (!vm_find(&vm, target, why))
        return false;
    JOB_LOCK(lock);
    bool is_done = target_lock(&lock, vm.directory, JOB_EXCLUSIVE, why) && vm_lock(&vm, why) &&
                   vm_presence_check_gone(&vm, why) && vm_check_no_template(&vm, why) &&
                   revision_check_stored(revision, &vm, why) &&
                   replace(vm.directory, input, file, NULL, why);
    if (is_new && !is_done)
        remove_unless_defined(&vm);
    vm_unload(&vm);
    return is_done;
}

static bool is_as_it_was(struct vm *vm, struct json_object *before, struct text *why)
{
    struct json_object *now = vm_describe(vm);
    bool is_same = json_object_equal(before, now) == 1;
    json_object_put(now);
    if (!is_same)
        text_fail(why, CODE_BUSY, "%s: another command changed the VM while it was being edited",
                  vm->directory);
    return is_same;
}

bool define_edited(struct vm *vm, const char *file, struct text *why)
{
    JOB_LOCK(lock);
    CHANGE_SCOPE(vm);
    CLEANUP_JSON struct json_object *before = vm_describe(vm);
    CLEANUP_CLOSE int input = vm_open_input(file, why);
    return input >= 0 && target_lock(&lock, vm->directory, JOB_EXCLUSIVE, why) &&
           vm_presence_take_stopped(vm, why) && is_as_it_was(vm, before, why) &&
           replace(vm->directory, input, file, vm, why);
}
