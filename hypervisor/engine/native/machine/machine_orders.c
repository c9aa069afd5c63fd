// SPDX-License-Identifier: Apache-2.0
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/vm/log/vm_log.h"

void machine_report(const struct machine *machine, enum report what, unsigned index,
                    uint64_t number)
{
    if (machine->channel >= 0)
        message_send(machine->channel, &(struct message){(uint8_t)what, (uint8_t)index, number});
}

void machine_report_disks(struct machine *machine)
{
    bool is_gone =
        virtio_devices_lack_disk(&machine->devices) || machine_parts_lack_disk(&machine->parts);
    if (machine->expects_loss)
        return;
    if (is_gone != machine->is_disk_gone)
        machine_report(machine, is_gone ? REPORT_DISK_GONE : REPORT_DISKS_BACK, 0, 0);
    machine->is_disk_gone = is_gone;
}

void machine_report_ports(struct machine *machine)
{
    const struct virtio_console *console = &machine->devices.served.console;
    for (unsigned i = 0; i < console->port_count; i++) {
        bool is_open = console->ports[i].is_open;
        if (machine->told_ports[i] != 1 + is_open)
            machine_report(machine, REPORT_PORT, i, is_open);
        machine->told_ports[i] = 1 + is_open;
    }
}

// --- disks and cards that come and go ------------------------------------------------------------

static bool add_device(struct machine *machine, const struct message *order, struct text *why)
{
    if (order->index < MACHINE_CARD_SLOT)
        return virtio_devices_add_disk(&machine->devices, order->index,
                                       machine->options->disks[order->index - MACHINE_DISK_SLOT],
                                       why);
    struct nic_order nic = machine->next_nic;
    machine->next_nic.files.count = 0;
    memcpy(nic.card.mac, &order->number, sizeof(nic.card.mac));
    return virtio_devices_add_card(&machine->devices, order->index, &nic.card, &nic.files, why);
}

static void set_link(struct machine *machine, const struct message *order)
{
    struct nic *nic = machine->devices.cards[order->index - MACHINE_CARD_SLOT];
    if (nic != NULL) // the guest may have just ejected it
        nic_set_link(nic, order->number != 0);
}

// The guest waits meanwhile, if it speaks with a device.
static void plug(struct machine *machine, const struct message *order)
{
    TEXT(why, 300);
    port_bus_lock(&machine->ports);
    bool is_added = add_device(machine, order, &why);
    if (is_added)
        pci_slots_tell(&machine->slots);
    port_bus_unlock(&machine->ports);
    if (!is_added)
        vm_log_failure(&why);
    machine_report(machine, is_added ? REPORT_PLUGGED : REPORT_REFUSED, order->index, 0);
}

static void pull(struct machine *machine, unsigned slot)
{
    port_bus_lock(&machine->ports);
    virtio_devices_remove(&machine->devices, slot);
    pci_slots_keep(&machine->slots, slot); // there is nothing more to ask for
    pci_slots_tell(&machine->slots);
    port_bus_unlock(&machine->ports);
    machine_report(machine, REPORT_LEFT, slot, 0);
}

// A disk leaves only when its cache is written. One that is pulled does not wait for space.
void machine_empty_slots(struct machine *machine)
{
    if (machine->is_disk_gone || !machine_caches_have_changes(&machine->caches)) {
        for (uint32_t *rest = &machine->pulled_slots; *rest != 0; *rest &= *rest - 1)
            pull(machine, (unsigned)__builtin_ctz(*rest));
    }
    port_bus_lock(&machine->ports);
    uint32_t left =
        machine_caches_have_changes(&machine->caches) ? 0 : pci_slots_take_left(&machine->slots);
    for (unsigned i = MACHINE_DISK_SLOT; i < MACHINE_SLOTS_END; i++) {
        if ((left >> i & 1) != 0)
            virtio_devices_remove(&machine->devices, i);
    }
    port_bus_unlock(&machine->ports);
    for (unsigned i = MACHINE_DISK_SLOT; i < MACHINE_SLOTS_END; i++) {
        if ((left >> i & 1) != 0)
            machine_report(machine, REPORT_LEFT, i, 0);
    }
}

// --- orders --------------------------------------------------------------------------------------

void machine_set_paused(struct machine *machine, bool is_paused)
{
    machine->is_paused = is_paused;
    if (machine->move.is_frozen)
        return;
    if (is_paused)
        vcpus_pause(&machine->vcpus);
    else
        vcpus_resume(&machine->vcpus);
    machine_report(machine, is_paused ? REPORT_PAUSED : REPORT_RUNS, 0, machine->order_number);
}

static void change_memory(struct machine *machine, const struct message *order)
{
    if (order->what == ORDER_LEND)
        virtio_balloon_want(&machine->devices.served.balloon, order->number);
    if (order->what == ORDER_GROW)
        served_devices_grow(&machine->devices.served, order->number);
    virtio_balloon_ask(&machine->devices.served.balloon);
}

// Those that are done at once, under the lock of the devices.
static void tell_device(struct machine *machine, const struct message *order,
                        const int files[MESSAGE_FILES_MAX])
{
    port_bus_lock(&machine->ports);
    if (order->what == ORDER_BUTTON)
        machine_signal(machine, MACHINE_EVENT_BUTTON);
    else if (order->what == ORDER_GENERATION)
        machine_signal(machine, MACHINE_EVENT_GENERATION);
    else if (order->what == ORDER_EJECT)
        pci_slots_ask(&machine->slots, order->index);
    else if (order->what == ORDER_KEEP)
        pci_slots_keep(&machine->slots, order->index);
    else if (order->what == ORDER_NIC_QUEUE)
        nic_order_add_queue(&machine->next_nic, order, files);
    else if (order->what == ORDER_NIC_LINK)
        set_link(machine, order);
    else if (!machine_parts_follow(&machine->parts, order, files))
        change_memory(machine, order);
    port_bus_unlock(&machine->ports);
}

void machine_follow_order(struct machine *machine)
{
    struct message order;
    int files[MESSAGE_FILES_MAX];
    if (!message_receive_files(machine->channel, &order, files))
        return; // the keeper is gone, and we with it
    switch (order.what) {
    case ORDER_ANSWER: // a vCPU that hangs in a device holds this lock
        port_bus_lock(&machine->ports);
        port_bus_unlock(&machine->ports);
        machine_report(machine, REPORT_ALIVE, 0, 0);
        break;
    case ORDER_EXPECT_LOSS:
        machine->expects_loss = order.number != 0;
        break;
    case ORDER_PAUSE:
    case ORDER_RESUME:
        machine->order_number = order.number;
        machine_set_paused(machine, order.what == ORDER_PAUSE);
        machine_epochs_hurry(machine);
        break;
    case ORDER_MOVE:
        machine_move_begin(machine, files[0], files[1]);
        break;
    case ORDER_STAY:
        machine_move_end(machine, order.number);
        break;
    case ORDER_COMPLETE:
        machine_move_complete(machine);
        break;
    case ORDER_PLUG:
        plug(machine, &order);
        break;
    case ORDER_PULL:
        machine->pulled_slots |= 1U << order.index;
        machine_empty_slots(machine);
        break;
    default:
        tell_device(machine, &order, files);
        if (order.what != ORDER_ASK)
            machine_epochs_hurry(machine);
    }
}
