// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/nics.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/channel/nic_orders.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

enum { QUEUE_NAMES_BYTES = CARD_QUEUES_MAX * sizeof(struct name) };

struct nics {
    struct nic_order slots[MACHINE_CARDS_MAX]; // an empty one has no files
    struct nic_order next;
};

static void name_files(struct assembly *assembly, const int *files, unsigned count,
                       struct text *names)
{
    for (unsigned i = 0; i < count; i++)
        text_add(names, "%s%s", i > 0 ? ":" : "", assembly_add_file(assembly, files[i]).text);
}

// QEMU assumes that all queues of a tap device are attached, which an earlier life may have
// changed.
static void add_network(struct assembly *assembly, const char *id, const struct card_files *files)
{
    bool is_single = files->count == 1, has_vhost = files->vhosts[0] >= 0;
    TEXT(taps, QUEUE_NAMES_BYTES);
    TEXT(vhosts, QUEUE_NAMES_BYTES);
    name_files(assembly, files->taps, files->count, &taps);
    if (!card_is_on_tap(files)) {
        assembly_add(assembly, ASSEMBLY_NETDEV,
                     MEMBERS(STRING("type", "socket"), STRING("id", id), STRING("fd", taps.bytes)));
        return;
    }
    card_use_queues(files, files->count);
    name_files(assembly, files->vhosts, has_vhost ? files->count : 0, &vhosts);
    assembly_add(
        assembly, ASSEMBLY_NETDEV,
        MEMBERS(STRING("type", "tap"), STRING("id", id),
                STRING(is_single ? "fd" : "fds", taps.bytes), FLAG("vhost", has_vhost),
                STRING(is_single ? "vhostfd" : "vhostfds", has_vhost ? vhosts.bytes : NULL)));
}

// There is no boot ROM: its size would have to be the same on all hosts.
static void add_device(struct assembly *assembly, unsigned slot, const struct nic_order *nic)
{
    const struct name network = name_of("network", slot);
    TEXT(mac, 20);
    card_add_mac(&mac, nic->card.mac);
    struct json_object *device =
        MEMBERS(STRING("driver", card_model_driver(nic->card.model)),
                STRING("netdev", network.text), STRING("mac", mac.bytes), STRING("romfile", ""));
    if (nic->card.model == CARD_VIRTIO && nic->files.mtu != 0)
        json_add_number(device, "host_mtu", nic->files.mtu);
    if (nic->card.model == CARD_VIRTIO && nic->files.count > 1) {
        json_add_flag(device, "mq", true);
        json_add_number(device, "vectors", 2 * nic->files.count + 2);
    }
    assembly_add_in_slot(assembly, slot, device);
}

static void add_nic(struct assembly *assembly, unsigned slot, const struct nic_order *nic)
{
    add_network(assembly, name_of("network", slot).text, &nic->files);
    add_device(assembly, slot, nic);
}

// An arriving guest keeps the MTU that it was told.
static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    struct nics *nics = own;
    const struct machine_options *machine = driver->machine;
    for (unsigned i = 0; i < machine->card_count && !assembly->has_failed; i++) {
        unsigned slot = machine_card_slot(machine, i);
        struct nic_order *nic = &nics->slots[slot - MACHINE_CARD_SLOT];
        nic->card = machine->cards[i];
        assembly->has_failed =
            !card_open(&nic->files, &nic->card, machine_guest_mtu(machine, i), assembly->why);
        card_close(&nic->card.held);
        if (driver->facts != NULL)
            nic->files.mtu = (uint16_t)json_number(driver->facts, name_of("mtu", slot).text);
        if (!assembly->has_failed)
            add_nic(assembly, slot, nic);
    }
}

static void set_link(struct driver *driver, unsigned slot, const struct nic_order *nic)
{
    bool is_up = !nic->card.is_link_down;
    card_set_carrier(&nic->files, is_up);
    driver_command(driver, "set_link",
                   MEMBERS(STRING("name", name_of("slot", slot).text), FLAG("up", is_up)));
}

// The description counts, because a cable may have been changed while the VM was saved.
static bool start(void *own, struct driver *driver, struct text *why)
{
    const struct nics *nics = own;
    (void)why;
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (nics->slots[i].files.count > 0)
            set_link(driver, MACHINE_CARD_SLOT + i, &nics->slots[i]);
    }
    return true;
}

// --- coming and going ----------------------------------------------------------------------------

static void release(struct driver *driver, unsigned slot, struct nic_order *nic)
{
    TEXT(ignored, 1); // QEMU may have no such network
    monitor_do(&driver->monitor, "netdev_del", MEMBERS(STRING("id", name_of("network", slot).text)),
               &ignored);
    card_close(&nic->files);
}

static void plug(struct nics *nics, struct driver *driver, const struct message *order)
{
    TEXT(why, 500);
    struct assembly assembly = {.monitor = &driver->monitor, .why = &why};
    struct nic_order *nic = &nics->slots[order->index - MACHINE_CARD_SLOT];
    *nic = nics->next;
    nics->next.files.count = 0;
    memcpy(nic->card.mac, &order->number, sizeof(nic->card.mac));
    add_nic(&assembly, order->index, nic);
    if (assembly.has_failed) {
        vm_log_failure(&why);
        release(driver, order->index, nic);
    } else {
        set_link(driver, order->index, nic);
    }
    driver_report_plug(driver, &assembly, order->index);
}

// Its network has stayed.
static void plug_again(struct driver *driver, unsigned slot, const struct nic_order *nic)
{
    TEXT(why, 500);
    struct assembly assembly = {.monitor = &driver->monitor, .why = &why};
    add_device(&assembly, slot, nic);
    if (assembly.has_failed)
        vm_log_failure(&why);
    else
        set_link(driver, slot, nic);
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    struct nics *nics = own;
    if (order->what == ORDER_NIC_QUEUE) {
        nic_order_add_queue(&nics->next, order, files);
        return true;
    }
    if (order->index < MACHINE_CARD_SLOT || order->index >= MACHINE_SLOTS_END)
        return false;
    struct nic_order *nic = &nics->slots[order->index - MACHINE_CARD_SLOT];
    if (order->what == ORDER_PLUG)
        plug(nics, driver, order);
    if (order->what == ORDER_NIC_LINK && nic->files.count > 0) {
        nic->card.is_link_down = order->number == 0;
        set_link(driver, order->index, nic);
    }
    if (order->what == ORDER_RELEASE) {
        release(driver, order->index, nic);
        driver_report(driver, REPORT_LEFT, order->index, 0);
    }
    if (order->what == ORDER_RETURN && nic->files.count > 0)
        plug_again(driver, order->index, nic);
    return order->what == ORDER_PLUG || order->what == ORDER_RETURN ||
           order->what == ORDER_NIC_LINK || order->what == ORDER_RELEASE;
}

// --- moves ---------------------------------------------------------------------------------------

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    const struct nics *nics = own;
    (void)driver, (void)why;
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (nics->slots[i].files.count > 0)
            json_add_number(facts, name_of("mtu", MACHINE_CARD_SLOT + i).text,
                            nics->slots[i].files.mtu);
    }
    return true;
}

// Also on a source that stays, because the destination's QEMU may have announced the NICs already.
static void announce(void *own, struct driver *driver)
{
    (void)own;
    driver_command(driver, "announce-self",
                   MEMBERS(NUMBER("initial", 50), NUMBER("max", 550), NUMBER("rounds", 5),
                           NUMBER("step", 100)));
}

const struct part nics_part = {.own_bytes = sizeof(struct nics),
                               .assemble = assemble,
                               .start = start,
                               .obey = obey,
                               .tell = tell,
                               .has_stayed = announce};
