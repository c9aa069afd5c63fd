// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_parts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_nics.h"

// --- disks ---------------------------------------------------------------------------------------

int vm_find_disk(const struct vm *vm, const char *wish)
{
    char path[PATH_MAX];
    const char *whole = machine_disk_resolve(wish, path) ? path : wish;
    int named = -1, count = 0;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *name = strrchr(vm->disks[i], '/');
        if (strcmp(vm->disks[i], whole) == 0)
            return (int)i;
        if (strcmp(name != NULL ? name + 1 : "", wish) == 0 && count++ == 0)
            named = (int)i;
    }
    return count > 1 ? VM_DISK_AMBIGUOUS : named;
}

// 0 for "vda"; -1 if it is no such name.
static int guest_disk_index(const char *name)
{
    bool is_one =
        strlen(name) == 3 && strncmp(name, "vd", 2) == 0 && name[2] >= 'a' && name[2] <= 'z';
    return is_one ? name[2] - 'a' : -1;
}

static bool has_certain_guest_names(const struct vm *vm)
{
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    return vm->disk_count <= 1 || (!runner.is_running && !vm_is_saved(vm));
}

int vm_select_disk(const struct vm *vm, const char *wish, struct text *why)
{
    int index = vm_find_disk(vm, wish);
    if (index >= 0)
        return index;
    bool is_ambiguous = index == VM_DISK_AMBIGUOUS;
    index = guest_disk_index(wish);
    if (is_ambiguous)
        text_fail(why, CODE_AMBIGUOUS, "%s: several disks have this name; give the path or the ID",
                  wish);
    else if (index >= 0 && !has_certain_guest_names(vm))
        text_fail(why, CODE_AMBIGUOUS,
                  "%s: a running or saved guest may have given this name to any disk; give the "
                  "disk's file name",
                  wish);
    else if (index >= 0 && index < (int)vm->disk_count)
        return pci_places_find_disk(&vm->machine, vm->disk_count, (unsigned)index);
    else
        text_fail(why, CODE_NO_DEVICE, "%s: the VM has no such disk", wish);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *name = vm_inside(vm, vm->disks[i]);
        text_add(why, "%s%s", i == 0 ? "; its disks are " : ", ",
                 name != NULL && strchr(name, '/') == NULL ? name : vm->disks[i]);
    }
    return -1;
}

static bool is_name_of_disk(const void *vm, const char *name)
{
    const struct vm *own = vm;
    for (unsigned i = 0; i < own->disk_count; i++) {
        if (strcmp(basename(own->disks[i]), name) == 0)
            return true;
    }
    return false;
}

// A disk that has left the directory keeps its name from a new one.
static bool make_disk(const struct vm *vm, const char *wish, char name[PATH_MAX], struct text *why)
{
    return machine_disk_make_apart(vm->directory, wish, is_name_of_disk, vm, name, why);
}

bool vm_name_new_disk(const struct vm *vm, char name[PATH_MAX], struct text *why)
{
    char path[VM_PATH_BYTES];
    struct stat found;
    unsigned number = 0;
    do {
        machine_disk_name(number++, name);
        vm_path(vm, name, path);
    } while (is_name_of_disk(vm, name) || lstat(path, &found) == 0);
    if (errno != ENOENT)
        text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    return why->length == 0;
}

bool vm_add_disk(struct vm *vm, const char *wish, bool *is_new, struct text *why)
{
    char name[PATH_MAX];
    if (vm->disk_count == MACHINE_DISKS_MAX)
        text_fail(why, CODE_LIMIT, "%s: a VM can have at most 16 disks", wish);
    else if (vm_find_disk(vm, wish) != -1)
        text_fail(why, CODE_EXISTS, "%s: the VM already has this disk", wish);
    else if (make_disk(vm, wish, name, why)) {
        *is_new = strchr(name, '/') == NULL;
        if (!*is_new && (!vm_check_disk_name(vm, name, why) || !vm_access_grant(vm, name, why)))
            return false;
        vm->disks[vm->disk_count++] = vm_keep_path(vm, name);
        return true;
    }
    return false;
}

void vm_remove_disk(struct vm *vm, unsigned index)
{
    vm_forget(vm, vm->disks[index]);
    vm_remove_disk_bus(&vm->machine.hardware, index);
    vm_pending_remove_bus(vm, index);
    pci_places_remove_disk(&vm->machine, index);
    vm->disk_count--;
    memmove(vm->disks + index, vm->disks + index + 1,
            (vm->disk_count - index) * sizeof(vm->disks[0]));
    // A bus that no disk has any more must not keep the VM from migrating, or from another engine.
    struct hardware *hardware = &vm->machine.hardware;
    if (index == vm->disk_count && index > 0 &&
        hardware_disk_bus(hardware, index) > HARDWARE_BUS_AHCI)
        vm_set_disk_bus(hardware, index, hardware_disk_bus(hardware, index - 1));
}

// --- cards ---------------------------------------------------------------------------------------

int vm_find_card(const struct vm *vm, const char *wish, struct text *why)
{
    const struct machine_options *machine = &vm->machine;
    int index = -1, count = 0;
    uint8_t mac[CARD_MAC_BYTES];
    bool is_mac = value_parse_mac(wish, mac, NULL); // and may still be the name of a tap device
    for (unsigned i = 0; i < machine->card_count; i++) {
        const struct card_options *card = &machine->cards[i];
        if (!vm_nic_is_on(card, wish) && (!is_mac || memcmp(card->mac, mac, sizeof(mac)) != 0))
            continue;
        index = (int)i;
        count++;
    }
    if (count == 1)
        return index;
    text_fail(why, count == 0 ? CODE_NO_DEVICE : CODE_AMBIGUOUS,
              count == 0 ? "%s: the VM has no such NIC"
                         : "%s: the VM has several such NICs; give the MAC address of one",
              wish);
    return -1;
}

bool vm_add_card(struct vm *vm, const struct card_options *card, struct text *why)
{
    struct machine_options *machine = &vm->machine;
    if (machine->card_count == MACHINE_CARDS_MAX) {
        text_fail(why, CODE_LIMIT, "%s: a VM can have at most 8 NICs", vm->name);
        return false;
    }
    if ((card->tap != NULL && !vm_check_tap_name(card->tap, why)) ||
        !vm_nic_check_level(card, &machine->hardware, why) ||
        !vm_access_grant_bridge(vm, card, why))
        return false;
    struct card_options *added = &machine->cards[machine->card_count++];
    *added = *card;
    if (!pci_places_check(machine, vm->disk_count, why)) {
        machine->card_count--;
        return false;
    }
    added->tap = card->tap != NULL ? vm_keep(vm, card->tap) : NULL;
    return true;
}

int vm_set_link(struct vm *vm, const char *wish, bool is_up, struct text *why)
{
    int index = vm_find_card(vm, wish, why);
    if (index < 0)
        return -1;
    struct card_options *card = &vm->machine.cards[index];
    bool was_down = card->is_link_down;
    card->is_link_down = !is_up;
    if (vm_nic_check_level(card, &vm->machine.hardware, why) && vm_save(vm, vm->directory, why))
        return index;
    card->is_link_down = was_down;
    return -1;
}

bool vm_set_network(struct vm *vm, unsigned index, const struct card_options *network,
                    struct text *why)
{
    struct card_options *card = &vm->machine.cards[index];
    const struct card_options before = *card;
    if ((network->tap != NULL && !vm_check_tap_name(network->tap, why)) ||
        !vm_nic_check_limit(network, &vm->machine.hardware, why) ||
        !vm_access_grant_bridge(vm, network, why))
        return false;
    card->tap = network->tap != NULL ? vm_keep(vm, network->tap) : NULL;
    card->vlan = network->vlan;
    text_copy(card->bridge, sizeof(card->bridge), network->bridge);
    bool is_saved = vm_save(vm, vm->directory, why);
    vm_forget(vm, is_saved ? before.tap : card->tap);
    if (!is_saved)
        *card = before;
    return is_saved;
}

void vm_remove_card(struct vm *vm, unsigned index)
{
    struct machine_options *machine = &vm->machine;
    vm_forget(vm, machine->cards[index].tap);
    card_close(&machine->cards[index].held);
    pci_places_remove_card(machine, index);
    machine->card_count--;
    memmove(machine->cards + index, machine->cards + index + 1,
            (machine->card_count - index) * sizeof(machine->cards[0]));
}

void vm_release_card(const struct vm *vm, const uint8_t mac[CARD_MAC_BYTES])
{
    static struct vm gone; // what it does not have any more
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if (memcmp(vm->machine.cards[i].mac, mac, CARD_MAC_BYTES) == 0)
            return;
    }
    gone = (struct vm){.inode = vm->inode, .machine = {.card_count = 1}};
    memcpy(gone.machine.cards[0].mac, mac, CARD_MAC_BYTES);
    text_copy(gone.directory, sizeof(gone.directory), vm->directory);
    card_pool_release(&gone);
}
