// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_record.h"
#include "hypervisor/vm/vm_settings.h"

// What stands in the machine's directory is named without it, so that this can be renamed.
static struct json_object *name_of(const struct vm *vm, const char *path)
{
    const char *name = vm_inside(vm, path);
    return json_object_new_string(name != NULL ? name : path);
}

static struct json_object *describe_cards(const struct machine_options *machine)
{
    struct json_object *cards = json_object_new_array();
    for (unsigned i = 0; i < machine->card_count; i++)
        json_object_array_add(cards, vm_nic_describe(&machine->cards[i]));
    return cards;
}

static void add_disk_slots(struct json_object *json, const struct machine_options *machine)
{
    struct json_object *slots = json_add_object(json, "disk_slots");
    for (unsigned i = 0; i < json_count(json, "disks"); i++)
        json_add_signed(slots, json_object_get_string(json_element(json, "disks", i)),
                        machine->disk_slots[i]);
}

static void add_former_cards(struct json_object *json, const struct machine_options *machine)
{
    if (memory_is_zero(machine->former_cards, sizeof(machine->former_cards)))
        return;
    struct json_object *slots = json_add_object(json, "former_cards");
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        TEXT(mac, 20);
        card_add_mac(&mac, machine->former_cards[i]);
        if (!memory_is_zero(machine->former_cards[i], CARD_MAC_BYTES))
            json_add_signed(slots, mac.bytes, MACHINE_CARD_SLOT + i);
    }
}

// 0 is left out.
static void add_number(struct json_object *json, const char *name, uint64_t number)
{
    if (number != 0)
        json_add_signed(json, name, (int64_t)number);
}

static bool has_only(struct json_object *object, const char *const *names)
{
    int count = 0;
    for (; *names != NULL; names++)
        count += json_object_object_get_ex(object, *names, NULL);
    return count == json_object_object_length(object);
}

// Nodes that read only version 1 can run such a VM.
static bool is_version_1(struct json_object *json)
{
    static const char *const members[] = {"version",
                                          "memory_bytes",
                                          "memory_max_bytes",
                                          "memory_reserved_bytes",
                                          "memory_limit_bytes",
                                          "memory_shares",
                                          "pages",
                                          "vcpus",
                                          "vsock",
                                          "kernel",
                                          "firmware",
                                          "initrd",
                                          "command_line",
                                          "disks",
                                          "on_disk_loss",
                                          "cards",
                                          NULL};
    static const char *const card_members[] = {"tap", "mac", NULL};
    struct json_object *cards = json_object_object_get(json, "cards");
    for (size_t i = 0; i < json_object_array_length(cards); i++) {
        if (!has_only(json_object_array_get_idx(cards, i), card_members))
            return false;
    }
    return has_only(json, members);
}

static unsigned version_of(const struct vm *vm)
{
    const struct machine_options *machine = &vm->machine;
    if (!memory_is_zero(&machine->hardware.limits, sizeof(machine->hardware.limits)) ||
        vm->pending != NULL || vm->memory.added_bytes != 0)
        return 4;
    return machine->hardware.engine == HARDWARE_ENGINE_COMPACT && !pci_places_are_kept(machine) ? 2
                                                                                                : 3;
}

struct json_object *vm_describe(const struct vm *vm)
{
    struct machine_options placed = vm->machine; // a new VM's devices have no slots yet
    const struct machine_options *machine = &placed;
    struct json_object *json = json_object_new_object(), *disks = json_object_new_array();
    bool keeps_slots = pci_places_are_kept(machine);
    pci_places_complete(&placed, vm->disk_count, 0);
    for (unsigned i = 0; i < vm->disk_count; i++)
        json_object_array_add(disks, name_of(vm, vm->disks[i]));
    add_number(json, "version", version_of(vm));
    add_number(json, "memory_bytes", machine->memory_bytes);
    add_number(json, "memory_added_bytes", vm->memory.added_bytes);
    add_number(json, "memory_max_bytes", machine->memory_max_bytes);
    add_number(json, "memory_reserved_bytes", vm->memory.reserved_bytes);
    add_number(json, "memory_limit_bytes", vm->memory.limit_bytes);
    add_number(json, "memory_shares", vm->memory.shares);
    if (machine->pages != GUEST_PAGES_THP)
        json_add_text(json, "pages", guest_pages_names[machine->pages]);
    add_number(json, "vcpus", machine->vcpu_count);
    add_number(json, "vsock", machine->vsock_cid);
    if (machine->boot.kernel != NULL)
        json_object_object_add(json, "kernel", name_of(vm, machine->boot.kernel));
    if (machine->boot.firmware != NULL)
        json_object_object_add(json, "firmware", name_of(vm, machine->boot.firmware));
    if (machine->boot.initrd != NULL)
        json_object_object_add(json, "initrd", name_of(vm, machine->boot.initrd));
    json_add_text(json, "command_line", machine->boot.command_line);
    json_object_object_add(json, "disks", disks);
    if (keeps_slots)
        add_disk_slots(json, machine);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        const struct machine_cdrom *drive = &machine->cdroms[i];
        if (drive->is_present)
            json_object_object_add(json, vm_cdrom_members[i],
                                   name_of(vm, drive->file != NULL ? drive->file : ""));
    }
    json_add_text(json, "on_disk_loss", vm_loss_names[vm->on_disk_loss]);
    if (vm->on_host_shutdown != VM_HOST_SHUTDOWN_MIGRATE)
        json_add_text(json, "on_host_shutdown", vm_host_shutdown_names[vm->on_host_shutdown]);
    json_object_object_add(json, "cards", describe_cards(machine));
    if (keeps_slots)
        add_former_cards(json, machine);
    vm_settings_describe(&machine->hardware, json);
    if (vm->pending != NULL)
        json_object_object_add(json, "pending", json_object_get(vm->pending));
    if (vm->pending != NULL && *vm->pending_problem != '\0')
        json_add_text(json, "pending_problem", vm->pending_problem);
    if (is_version_1(json))
        add_number(json, "version", 1);
    return json;
}

// A user's description that became root's would be trusted from then on.
static bool keep_origin(int file, const struct vm_origin *origin)
{
    if (origin->mode == 0 && origin->owner == 0)
        return true;
    return (geteuid() != 0 || fchown(file, origin->owner, origin->group) == 0) &&
           fchmod(file, origin->mode) == 0;
}

static bool write_to(int folder, const struct vm *vm, struct json_object *json)
{
    struct draft draft;
    const char *text =
        json_record_encode(json, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, NULL);
    if (text == NULL)
        return false;
    CLEANUP_CLOSE int file = draft_open_named(&draft, folder, "." VM_DESCRIPTION, 0644);
    bool is_written =
        file >= 0 && keep_origin(file, &vm->origin) && draft_write(file, text, strlen(text)) == 0 &&
        draft_write(file, "\n", 1) == 0 && draft_publish(&draft, file, VM_DESCRIPTION, true) == 0;
    draft_discard(&draft);
    return full_volume_settle(folder, VM_DESCRIPTION, json, is_written ? 0 : -errno) == 0;
}

void vm_prepare_for_full_volume(const struct vm *vm)
{
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (folder >= 0)
        full_volume_prepare(folder, VM_DESCRIPTION);
}

// The folder is opened before, so the write fails too if the mount and its locks go in between.
static bool check_runner(const struct vm *vm, struct text *why)
{
    struct vm_runner holder;
    if (vm->runner == NULL)
        return true;
    vm_find_runner(vm, &holder);
    if (holder.error == 0 && holder.is_running && strcmp(holder.group, vm->runner->group) == 0)
        return true;
    text_fail(why, CODE_VOLUME_UNAVAILABLE,
              "%s/" VM_DESCRIPTION ": this host does not hold the VM's lock at the moment",
              vm->directory);
    return false;
}

bool vm_store(const struct vm *vm, int folder, const char *directory, struct json_object *json,
              struct text *why)
{
    if (!check_runner(vm, why))
        return false;
    if (write_to(folder, vm, json))
        return true;
    text_fail(why, code_of_errno(errno), "%s/" VM_DESCRIPTION ": %s", directory,
              path_beneath_error_text(-errno));
    return false;
}
