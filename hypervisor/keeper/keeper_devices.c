// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_devices.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/limits/nic_limit.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_parts.h"
#include "hypervisor/vm/vm_record.h"

// A booting guest must find the request before it can mount the disk. One that refuses is left
// alone for longer.
enum { ASK_OFTEN_S = 2, ASK_OFTEN_FOR_S = 300, ASK_RARELY_S = 60 };

// What whoever asked waits for (control_socket_config): no number of a report's.
static int answer_of(unsigned slot)
{
    return 256 + (int)slot;
}

static bool is_disk(unsigned slot)
{
    return slot < MACHINE_CARD_SLOT;
}

// --- who is where --------------------------------------------------------------------------------

static unsigned slot_of_disk(const struct keeper *keeper, unsigned index)
{
    unsigned place = 0;
    while (keeper->vm->machine.disks[place] != keeper->exports.used[index])
        place++;
    return MACHINE_DISK_SLOT + place;
}

// -1: none.
static int find_in_slot(const struct keeper *keeper, unsigned slot)
{
    const struct vm *vm = keeper->vm;
    for (unsigned i = 0; is_disk(slot) && i < vm->disk_count; i++) {
        if (slot_of_disk(keeper, i) == slot)
            return (int)i;
    }
    for (unsigned i = 0; !is_disk(slot) && i < vm->machine.card_count; i++) {
        if (keeper->card_slots[i] == slot)
            return (int)i;
    }
    return -1;
}

// Not the one that was freed last: the guest may not have seen yet that its card is gone.
static uint8_t choose_card_slot(struct keeper *keeper)
{
    do {
        keeper->last_card = (keeper->last_card + 1) % MACHINE_CARDS_MAX;
    } while (find_in_slot(keeper, MACHINE_CARD_SLOT + keeper->last_card) >= 0);
    return (uint8_t)(MACHINE_CARD_SLOT + keeper->last_card);
}

void keeper_devices_begin(struct keeper *keeper)
{
    const struct machine_slots *arrives = keeper->vm->machine.arrives;
    if (arrives == NULL)
        disk_exports_name(&keeper->exports, &keeper->vm->machine);
    for (unsigned i = 0; i < keeper->vm->machine.card_count; i++)
        keeper->card_slots[i] = (uint8_t)machine_card_slot(&keeper->vm->machine, i);
    keeper->last_card = MACHINE_CARDS_MAX - 1;
    keeper->unwanted = keeper->pulled = keeper->ejecting = keeper->released = 0;
    machine_hold_cards(&keeper->vm->machine);
}

void keeper_devices_tell_lost(struct keeper *keeper, uint32_t slots)
{
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if ((slots >> (MACHINE_CARD_SLOT + i) & 1) == 0)
            continue;
        engine_order(&keeper->life, ORDER_PULL, MACHINE_CARD_SLOT + i, 0);
        keeper->pulled |= 1u << (MACHINE_CARD_SLOT + i);
        keeper->last_card = i;
    }
}

void keeper_devices_get_slots(const struct keeper *keeper, struct machine_slots *slots)
{
    for (unsigned i = 0; i < keeper->vm->disk_count; i++)
        slots->disks[i] = (uint8_t)slot_of_disk(keeper, i);
    memcpy(slots->cards, keeper->card_slots, keeper->vm->machine.card_count);
    for (unsigned i = 0; i < keeper->vm->machine.card_count; i++) {
        const struct card_options *card = &keeper->vm->machine.cards[i];
        bool is_told =
            card->model == CARD_VIRTIO && hardware_has_level(&keeper->vm->machine.hardware, 2);
        slots->card_mtus[i] = is_told ? (uint16_t)card->held.mtu : 0;
    }
}

// If no guest has run here, the tap device may be another VM's.
static void lift_limit(const struct keeper *keeper, const struct card_options *card)
{
    TEXT(why, 400);
    if (keeper->started < 0 && !nic_limit_set(card, 0, &why))
        vm_log_failure(&why);
}

void keeper_devices_release(struct keeper *keeper)
{
    for (unsigned i = 0; i < keeper->vm->machine.card_count; i++) {
        lift_limit(keeper, &keeper->vm->machine.cards[i]);
        card_close(&keeper->vm->machine.cards[i].held);
    }
}

// --- what the description says -------------------------------------------------------------------

static bool save(const struct keeper *keeper, struct text *why)
{
    return vm_save(keeper->vm, keeper->vm->directory, why);
}

// Its address is free for others when the description does not have it any more.
static bool forget_card(struct keeper *keeper, unsigned index, struct text *why)
{
    uint8_t mac[CARD_MAC_BYTES];
    memcpy(mac, keeper->vm->machine.cards[index].mac, sizeof(mac));
    lift_limit(keeper, &keeper->vm->machine.cards[index]);
    vm_remove_card(keeper->vm, index);
    memmove(keeper->card_slots + index, keeper->card_slots + index + 1,
            keeper->vm->machine.card_count - index);
    if (!keeper_description_store(keeper, why))
        return false;
    vm_release_card(keeper->vm, mac);
    return true;
}

static void remove_disk(struct keeper *keeper, unsigned index)
{
    disk_exports_remove(&keeper->exports, index);
    vm_remove_disk(keeper->vm, index);
}

// The description has it no more, or `why` says why it is written later.
static bool forget(struct keeper *keeper, unsigned slot, struct text *why)
{
    unsigned index = (unsigned)find_in_slot(keeper, slot);
    if (!is_disk(slot))
        return forget_card(keeper, index, why);
    remove_disk(keeper, index);
    return keeper_description_store(keeper, why);
}

// --- coming --------------------------------------------------------------------------------------

// `card` and `files` are NULL for a disk, which is the last of the VM.
static bool send_plug(struct keeper *keeper, unsigned slot, const struct card_options *card,
                      const struct card_files *files, struct text *why)
{
    const struct life *life = &keeper->life;
    const struct vm *vm = keeper->vm;
    bool is_sent = card != NULL
                       ? life->engine->plug_card(life, slot, card, files)
                       : engine_order(life, ORDER_PLUG, slot,
                                      hardware_disk_bus(&vm->machine.hardware, vm->disk_count - 1));
    if (!is_sent)
        text_fail(why, CODE_VM_SILENT, "the VM process does not respond");
    return is_sent;
}

// A new disk's file goes with its entry: not before.
static void take_back_disk(struct keeper *keeper, unsigned index)
{
    char file[PATH_MAX];
    TEXT(ignored, 1); // a description that was not stored is written again later
    text_copy(file, sizeof(file), keeper->vm->disks[index]);
    remove_disk(keeper, index);
    if (!keeper_description_store(keeper, &ignored))
        return;
    if (keeper->change.is_new)
        path_named_unlink(file);
    else if (keeper->change.was_unowned)
        disk_owner_remove(file);
}

int keeper_devices_update(struct keeper *keeper, struct json_object **result, const char **why)
{
    (void)result;
    struct text text = keeper_answer(keeper, why);
    return vm_record_update(keeper->vm, &text) ? 0 : -code_or(&text, CODE_CHANGE);
}

// While a host of 0.4.0 remains, its command records the disk in the earlier layout.
static bool update_records(const struct vm *vm, struct text *why)
{
    TEXT(problem, PATH_MAX + 200);
    if (vm_record_update(vm, &problem) || problem.code == CODE_UPGRADE_PENDING)
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

static bool add_disk(struct keeper *keeper, enum hardware_bus bus, struct json_object *arguments,
                     struct text *why)
{
    struct vm *vm = keeper->vm;
    const char *drive = json_string(arguments, "drive");
    bool *is_new = &keeper->change.is_new;
    if (drive == NULL || json_object_object_length(arguments) != 2) {
        text_fail(why, CODE_REQUEST,
                  "a disk needs exactly the arguments driver and drive (a file, or the size of "
                  "a new disk)");
        return false;
    }
    if (bus == HARDWARE_BUS_AHCI) {
        text_fail(why, CODE_VM_RUNNING, "an AHCI disk cannot be attached while the VM runs");
        return false;
    }
    if (!vm_check_disk_bus(&vm->machine.hardware, bus, why) || !update_records(vm, why) ||
        !vm_add_disk(vm, drive, is_new, why))
        return false;
    const struct hardware before = vm->machine.hardware;
    unsigned index = vm->disk_count - 1;
    struct disk_owner owner;
    keeper->change.was_unowned = !disk_owner_read(vm->disks[index], &owner);
    vm_set_disk_bus(&vm->machine.hardware, index, bus);
    vm_pending_add_bus(vm, index);
    pci_places_complete(&vm->machine, vm->disk_count, keeper->pulled);
    if (!disk_exports_add(&keeper->exports, why)) {
        if (*is_new)
            path_named_unlink(vm->disks[index]);
        vm_remove_disk(vm, index);
        vm->machine.hardware = before;
        return false;
    }
    keeper->change.slot = slot_of_disk(keeper, index);
    if (save(keeper, why) && send_plug(keeper, keeper->change.slot, NULL, NULL, why))
        return true;
    take_back_disk(keeper, index);
    return false;
}

static bool take_card(struct keeper *keeper, const struct card_options *card, struct text *why)
{
    struct machine_options *machine = &keeper->vm->machine;
    if (!vm_add_card(keeper->vm, card, why))
        return false;
    unsigned index = machine->card_count - 1;
    uint8_t *slot = &keeper->card_slots[index];
    *slot = 0; // it is in none yet
    pci_places_complete(machine, keeper->vm->disk_count, keeper->pulled);
    *slot = pci_places_are_kept(machine) ? (uint8_t)machine->cards[index].slot
                                         : choose_card_slot(keeper);
    keeper->change.slot = *slot;
    return true;
}

// The arguments are the NIC's members of vm.json, but `driver` stands for `model`.
static bool read_card(struct card_options *card, struct json_object *arguments, struct text *why)
{
    struct json_object *members = json_object_new_object();
    json_object_object_foreach(arguments, name, value)
    {
        json_object_object_add(members, strcmp(name, "driver") == 0 ? "model" : name,
                               json_object_get(value));
    }
    bool is_read = vm_nic_read(card, members, true, why) && vm_check_mac(card->mac, why);
    json_object_put(members);
    return is_read;
}

static bool add_card(struct keeper *keeper, struct json_object *arguments, struct text *why)
{
    struct card_options card;
    struct card_files files = {.count = 0};
    TEXT(ignored, 1); // a description that was not stored is written again later
    if (!read_card(&card, arguments, why) ||
        !vm_nic_check_limit(&card, &keeper->vm->machine.hardware, why))
        return false;
    bool is_taken = card_hold(&card, 0, why) && card_open(&files, &card, 0, why) &&
                    take_card(keeper, &card, why);
    uint64_t limit = keeper->vm->machine.hardware.limits.nic_bytes_per_s;
    bool is_done = is_taken && nic_limit_set(&card, limit, why) &&
                   card_pool_claim(keeper->vm, vm_id_find, why) && save(keeper, why) &&
                   send_plug(keeper, keeper->change.slot, &card, &files, why);
    card_close(&files);
    if (!is_taken)
        card_close(&card.held);
    else if (!is_done)
        forget(keeper, keeper->change.slot, &ignored);
    return is_done;
}

const char *keeper_devices_find_hindrance(const struct keeper *keeper)
{
    return keeper_get_core(keeper).guest == GUEST_STARTING
               ? "the VM is still starting; try again shortly"
           : keeper->change.slot != 0 || keeper->vcpus_before != 0
               ? "another device is being attached or detached; try again shortly"
               : NULL;
}

static bool add_device(struct keeper *keeper, struct json_object *arguments, struct text *why)
{
    const char *driver = json_text(arguments, "driver");
    for (enum hardware_bus bus = 0; bus < HARDWARE_BUSES; bus++) {
        if (strcmp(driver, vm_bus_driver(bus)) == 0)
            return add_disk(keeper, bus, arguments, why);
    }
    for (enum card_model model = 0; model < CARD_MODELS; model++) {
        if (strcmp(driver, card_model_driver(model)) == 0)
            return add_card(keeper, arguments, why);
    }
    text_add(why, "driver must be virtio-blk-pci, virtio-net-pci or e1000, or on QEMU another disk "
                  "bus or NIC model");
    return false;
}

int keeper_device_add(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct text text = keeper_answer(keeper, why);
    bool is_begun = add_device(keeper, arguments, &text);
    if (!is_begun)
        keeper->change = (struct keeper_change){.slot = 0};
    return is_begun ? answer_of(keeper->change.slot) : -code_or(&text, CODE_REQUEST);
}

int keeper_set_link(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *name = json_string(arguments, "name");
    struct json_object *up = json_object_object_get(arguments, "up");
    *why = "expected the arguments name (a NIC's MAC address, bridge or tap device) and up (true "
           "or false)";
    if (name == NULL || !json_object_is_type(up, json_type_boolean))
        return -EINVAL;
    struct text text = keeper_answer(keeper, why);
    bool is_up = json_object_get_boolean(up);
    int index = vm_set_link(keeper->vm, name, is_up, &text);
    if (index < 0)
        return -code_or(&text, CODE_CHANGE);
    *why = "the VM process does not respond";
    return engine_order(&keeper->life, ORDER_NIC_LINK, keeper->card_slots[index], is_up)
               ? 0
               : -CODE_VM_SILENT;
}

// --- going ---------------------------------------------------------------------------------------

// `why` is NULL after a success.
static void end_change(struct keeper *keeper, int code, const char *why)
{
    unsigned slot = keeper->change.slot;
    keeper_stop_timer(&keeper->change.patience);
    keeper->change = (struct keeper_change){.slot = 0};
    if (why == NULL)
        control_socket_settle(keeper->control, answer_of(slot));
    else
        control_socket_fail(keeper->control, answer_of(slot), code, why);
}

static bool can_force(const struct keeper *keeper, struct text *why)
{
    return engine_can(keeper->life.engine, &keeper->vm->machine, ENGINE_FORCED_DETACH, why);
}

// Should it let go in this moment the device is gone all the same, which DEVICE_DELETED says.
static void on_no_answer(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none;
    (void)what;
    if (keeper->life.engine->ejects_for_good) {
        end_change(keeper, CODE_GUEST_SILENT,
                   "the guest did not release the device within 30 seconds. The request cannot be "
                   "withdrawn, so the detach is pending: do not use the device, which goes as soon "
                   "as the guest releases it, or when the VM stops or resets");
        return;
    }
    TEXT(why, 200);
    text_add(&why,
             "the guest did not release the device within 30 seconds, so it is still attached; "
             "try again when the guest has booted, or %s",
             can_force(keeper, NULL) ? "repeat the command with --force" : "stop the VM first");
    engine_order(&keeper->life, ORDER_KEEP, keeper->change.slot, 0);
    end_change(keeper, CODE_GUEST_SILENT, why.bytes);
}

// 0: none.
static unsigned find_slot(const struct keeper *keeper, const char *id)
{
    TEXT(ignored, 1); // the caller reports that there is no such device
    int disk = vm_find_disk(keeper->vm, id);
    int card = disk < 0 ? vm_find_card(keeper->vm, id, &ignored) : -1;
    return disk >= 0   ? slot_of_disk(keeper, (unsigned)disk)
           : card >= 0 ? keeper->card_slots[card]
                       : 0;
}

int keeper_device_del(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    const char *id = json_string(arguments, "id");
    bool is_forced = json_flag(arguments, "force");
    unsigned slot = id != NULL ? find_slot(keeper, id) : 0;
    *why = "no such device: id must be the file of one of the VM's disks or the MAC address of one "
           "of its NICs";
    if (slot == 0)
        return -CODE_NO_DEVICE;
    *why = "an AHCI disk cannot be detached while the VM runs; stop the VM first";
    if (is_disk(slot) &&
        hardware_is_ahci_disk(&keeper->vm->machine.hardware, (unsigned)find_in_slot(keeper, slot)))
        return -CODE_VM_RUNNING;
    *why = can_force(keeper, NULL)
               ? "the VM is paused and cannot release the device; run `lunvm resume` first, or add "
                 "--force"
               : "the VM is paused and cannot release the device; run `lunvm resume` first";
    if (keeper_get_core(keeper).guest == GUEST_PAUSED && !is_forced)
        return -CODE_VM_PAUSED;
    struct text text = keeper_answer(keeper, why);
    if (is_forced && !can_force(keeper, &text))
        return -CODE_UNSUPPORTED;
    *why = "the VM process does not respond";
    if (!engine_order(&keeper->life, is_forced ? ORDER_PULL : ORDER_EJECT, slot, 0))
        return -CODE_VM_SILENT;
    keeper->change.slot = slot;
    keeper->change.is_leaving = true;
    keeper->unwanted |= 1u << slot;
    if (keeper->life.engine->ejects_for_good)
        keeper->ejecting |= 1u << slot;
    keeper->ejecting_s = 0;
    if (is_forced)
        keeper->pulled |= 1u << slot;
    else
        keeper_start_timer(keeper, &keeper->change.patience, keeper->guest_patience_s * 1000L,
                           on_no_answer);
    return answer_of(slot);
}

static void announce_gone(const struct keeper *keeper, const char *id)
{
    struct json_object *data = json_object_new_object();
    json_add_text(data, "device", id);
    control_socket_announce(keeper->control, "DEVICE_DELETED", data);
}

static void name_device(const struct keeper *keeper, unsigned slot, struct text *id)
{
    int index = find_in_slot(keeper, slot);
    if (is_disk(slot))
        text_add(id, "%s", keeper->vm->disks[index]);
    else
        card_add_mac(id, keeper->vm->machine.cards[index].mac);
}

static void on_left(struct keeper *keeper, unsigned slot)
{
    bool was_pending = (keeper->ejecting >> slot & 1) != 0 && keeper->change.slot != slot;
    TEXT(id, PATH_MAX);
    TEXT(why, PATH_MAX + 200);
    keeper->ejecting &= ~(1u << slot);
    keeper->released &= ~(1u << slot);
    if (find_in_slot(keeper, slot) < 0)
        return;
    keeper->unwanted &= ~(1u << slot);
    name_device(keeper, slot, &id);
    if (was_pending)
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_INFO, "vm.detach",
                 "no longer has %s, whose detach was pending", id.bytes);
    text_add(&why, "the device was detached, but the VM's description is updated only when that is "
                   "possible: ");
    bool is_forgotten = forget(keeper, slot, &why);
    if (!is_forgotten)
        vm_log_failure(&why);
    announce_gone(keeper, id.bytes);
    if (keeper->change.slot == slot)
        end_change(keeper, code_or(&why, CODE_CHANGE), is_forgotten ? NULL : why.bytes);
}

// --- pending detaches ----------------------------------------------------------------------------

// A hold and a move have counted the disks.
static bool must_keep_devices(const struct keeper *keeper)
{
    return keeper->hold.limit != NULL || keeper_move_is_under_way(&keeper->move);
}

void keeper_devices_tick(struct keeper *keeper)
{
    unsigned seconds = ++keeper->ejecting_s;
    bool asks = seconds % (seconds < ASK_OFTEN_FOR_S ? ASK_OFTEN_S : ASK_RARELY_S) == 0 &&
                keeper_get_core(keeper).guest == GUEST_RUNNING;
    for (unsigned slot = 0; slot < MACHINE_SLOTS_END && !must_keep_devices(keeper); slot++) {
        if ((keeper->released >> slot & 1) != 0)
            on_left(keeper, slot);
        else if (asks && (keeper->ejecting >> slot & 1) != 0)
            engine_order(&keeper->life, ORDER_EJECT, slot, true);
    }
}

void keeper_devices_resume_ejecting(struct keeper *keeper, uint32_t slots)
{
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_SLOTS_END; slot++) {
        if ((slots >> slot & 1) == 0 || find_in_slot(keeper, slot) < 0 ||
            !keeper->life.engine->ejects_for_good)
            continue;
        keeper->unwanted |= 1u << slot;
        keeper->ejecting |= 1u << slot;
        engine_order(&keeper->life, ORDER_EJECT, slot, true);
    }
    keeper->ejecting_s = 0;
}

struct json_object *keeper_devices_list_pending(const struct keeper *keeper)
{
    struct json_object *ids = json_object_new_array();
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_SLOTS_END; slot++) {
        if ((keeper->ejecting >> slot & 1) == 0 || keeper->change.slot == slot)
            continue;
        TEXT(id, PATH_MAX);
        name_device(keeper, slot, &id);
        json_append_text(ids, id.bytes);
    }
    return ids;
}

// --- what the machine's process says -------------------------------------------------------------

static void on_refused(struct keeper *keeper, uint8_t report, unsigned slot)
{
    TEXT(ignored, 1); // a description that was not stored is written again later
    if (is_disk(slot))
        take_back_disk(keeper, (unsigned)find_in_slot(keeper, slot));
    else
        forget(keeper, slot, &ignored);
    if (report == REPORT_NO_ADDRESSES)
        end_change(keeper, CODE_LIMIT,
                   "the guest would not find the device, because the PCI address space that it got "
                   "at its boot is used up; attach the device while the VM is off, or use virtio");
    else
        end_change(
            keeper, CODE_REFUSED,
            "the VM process cannot use the device; see the VM's log in /run/lunvm on its host");
}

// A guest that has broken out into the process cannot change its description by what it says: what
// was never to go stays.
void keeper_devices_hear(struct keeper *keeper, uint8_t report, unsigned slot)
{
    bool is_awaited = keeper->change.slot == slot && !keeper->change.is_leaving;
    bool has_left =
        report == REPORT_LEFT && slot < MACHINE_SLOTS_END && (keeper->unwanted >> slot & 1) != 0;
    if (has_left && must_keep_devices(keeper))
        keeper->released |= 1u << slot;
    else if (has_left)
        on_left(keeper, slot);
    else if ((report == REPORT_REFUSED || report == REPORT_NO_ADDRESSES) && is_awaited)
        on_refused(keeper, report, slot);
    else if (report == REPORT_PLUGGED && is_awaited)
        end_change(keeper, CODE_NONE, NULL);
}

void keeper_devices_end(struct keeper *keeper)
{
    if (keeper->change.slot != 0 && keeper->change.is_leaving)
        on_left(keeper, keeper->change.slot);
    else if (keeper->change.slot != 0)
        end_change(keeper, CODE_NONE, NULL);
    uint32_t pending = keeper->ejecting | keeper->released;
    for (unsigned slot = 0; slot < MACHINE_SLOTS_END; slot++) {
        if ((pending >> slot & 1) != 0 && keeper_description_is_ours(keeper))
            on_left(keeper, slot);
    }
    keeper->ejecting = keeper->released = 0;
}
