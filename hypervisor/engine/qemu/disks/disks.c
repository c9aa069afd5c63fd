// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/disks/disks.h"

#include "base/text.h"
#include "hypervisor/engine/qemu/disks/controllers.h"
#include "hypervisor/engine/qemu/disks/relay.h"
#include "hypervisor/engine/qemu/disks/rings.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/log/vm_log.h"

struct disks {
    unsigned queue_count; // of each; QEMU's default would follow the number of vCPUs
    struct relay *relays[MACHINE_CARD_SLOT]; // by slot
    struct drive drives[MACHINE_CARD_SLOT];  // the same for disks on other buses than virtio
    enum hardware_bus buses[MACHINE_CARD_SLOT];
    uint32_t ahci_ranks; // a bit for each that is taken
    bool has_lost_one;   // that the guest had ejected, and that could not be returned
};

// `facts` is NULL unless the disk arrives. The relay does not serve yet.
static void add_back_end(struct disks *disks, struct driver *driver, struct assembly *assembly,
                         unsigned slot, struct json_object *facts)
{
    int front = assembly_add_pair(assembly, name_of("disk", slot).text);
    if (front >= 0 && (disks->relays[slot] = relay_new(driver, slot, front, facts)) == NULL)
        assembly_fail(assembly, CODE_STREAM, "the stream does not describe the disk in slot %u",
                      slot);
}

static void add_device(const struct disks *disks, struct assembly *assembly, unsigned slot,
                       unsigned boot_index)
{
    assembly_add_in_slot(assembly, slot,
                         MEMBERS(STRING("driver", "vhost-user-blk-pci"),
                                 STRING("chardev", name_of("disk", slot).text),
                                 NUMBER("num-queues", disks->queue_count),
                                 NUMBER("bootindex", boot_index)));
}

static unsigned choose_ahci_rank(struct disks *disks, const struct driver *driver, unsigned slot)
{
    unsigned rank = pci_places_are_kept(driver->machine)
                        ? slot - MACHINE_DISK_SLOT
                        : (unsigned)__builtin_popcount(disks->ahci_ranks);
    disks->ahci_ranks |= 1U << rank;
    return rank;
}

static void add_disk(struct disks *disks, struct driver *driver, struct assembly *assembly,
                     unsigned slot, unsigned boot_index, struct json_object *facts)
{
    struct drive *drive = &disks->drives[slot];
    const struct bridge_options options = {.driver = driver,
                                           .number = slot,
                                           .path = driver->machine->disks[slot - MACHINE_DISK_SLOT],
                                           .facts = facts};
    if (disks->buses[slot] != HARDWARE_BUS_VIRTIO) {
        struct controller_place place = {.slot = slot, .boot_index = boot_index};
        if (disks->buses[slot] == HARDWARE_BUS_AHCI)
            place.rank = choose_ahci_rank(disks, driver, slot);
        drive_add(drive, assembly, &options);
        if (!assembly->has_failed)
            controller_add(assembly, place, disks->buses[slot], drive, &driver->machine->hardware);
        return;
    }
    add_back_end(disks, driver, assembly, slot, facts);
    if (assembly->monitor != NULL && disks->relays[slot] != NULL)
        relay_serve(disks->relays[slot]);
    add_device(disks, assembly, slot, boot_index);
}

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    struct disks *disks = own;
    const struct machine_options *machine = driver->machine;
    CLEANUP_JSON struct json_object *no_facts = json_object_new_object();
    uint64_t queues =
        driver->facts != NULL ? json_number(driver->facts, "disk_queues") : machine->vcpu_count;
    disks->queue_count = queues < RINGS_MAX ? (unsigned)queues : RINGS_MAX;
    for (unsigned i = 0; i < machine->disk_count; i++) {
        unsigned slot = machine_disk_slot(machine, i);
        struct json_object *facts =
            json_object_object_get(driver->facts, name_of("disk", slot).text);
        disks->buses[slot] = hardware_disk_bus(&machine->hardware, i);
        add_disk(disks, driver, assembly, slot, BOOT_INDEX_DISKS + i,
                 facts == NULL && driver->facts != NULL ? no_facts : facts);
    }
    controller_fill_ahci_slots(assembly, disks->ahci_ranks);
}

static void serve(void *own, struct driver *driver)
{
    struct disks *disks = own;
    (void)driver;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        if (disks->relays[slot] != NULL)
            relay_serve(disks->relays[slot]);
        if (disks->drives[slot].bridge != NULL)
            bridge_serve(disks->drives[slot].bridge);
    }
}

// --- coming and going ----------------------------------------------------------------------------

static void release(struct disks *disks, struct driver *driver, unsigned slot)
{
    drive_remove(&disks->drives[slot], driver);
    if (disks->relays[slot] == NULL)
        return;
    driver_command(driver, "chardev-remove", MEMBERS(STRING("id", name_of("disk", slot).text)));
    relay_free(disks->relays[slot]);
    disks->relays[slot] = NULL;
}

static bool plug(struct disks *disks, struct driver *driver, unsigned slot, enum hardware_bus bus)
{
    TEXT(why, 500);
    struct assembly assembly = {.monitor = &driver->monitor, .why = &why};
    disks->buses[slot] = bus;
    add_disk(disks, driver, &assembly, slot, BOOT_INDEX_DISKS + MACHINE_DISKS_MAX + slot, NULL);
    if (assembly.has_failed) {
        vm_log_failure(&why);
        release(disks, driver, slot);
    }
    driver_defer(driver, ORDER_REVIEW, slot);
    driver_report_plug(driver, &assembly, slot);
    return !assembly.has_failed;
}

static bool has_disk(const struct disks *disks, unsigned slot)
{
    return disks->relays[slot] != NULL || disks->drives[slot].bridge != NULL;
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    struct disks *disks = own;
    (void)files;
    if (order->index < MACHINE_DISK_SLOT || order->index >= MACHINE_CARD_SLOT)
        return false;
    if (order->what == ORDER_PLUG)
        plug(disks, driver, order->index, order->number % HARDWARE_BUSES);
    if (order->what == ORDER_REVIEW)
        drive_review(&disks->drives[order->index], driver,
                     controller_can_grow(disks->buses[order->index]));
    if (order->what == ORDER_BRIDGE)
        drive_use_bridge(&disks->drives[order->index], driver);
    if (order->what == ORDER_RELEASE) {
        release(disks, driver, order->index);
        driver_report(driver, REPORT_LEFT, order->index, 0);
    }
    if (order->what == ORDER_RETURN && has_disk(disks, order->index)) {
        release(disks, driver, order->index);
        disks->has_lost_one |= !plug(disks, driver, order->index, disks->buses[order->index]);
    }
    return order->what == ORDER_PLUG || order->what == ORDER_REVIEW ||
           order->what == ORDER_BRIDGE || order->what == ORDER_RETURN ||
           order->what == ORDER_RELEASE;
}

// --- moves ---------------------------------------------------------------------------------------

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    struct disks *disks = own;
    if (disks->has_lost_one) {
        text_fail(why, CODE_NO_DEVICE,
                  "the guest has ejected a disk, which it gets back at its next reset");
        return false;
    }
    json_add_number(facts, "disk_queues", disks->queue_count);
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        if (!drive_use_bridge(&disks->drives[slot], driver)) {
            text_fail(why, CODE_EXPORT, "a disk cannot leave the direct path; see the VM's log");
            return false;
        }
        if (disks->relays[slot] != NULL)
            json_object_object_add(facts, name_of("disk", slot).text,
                                   relay_tell(disks->relays[slot]));
        if (disks->drives[slot].bridge != NULL)
            json_object_object_add(
                facts, name_of("disk", slot).text,
                bridge_tell(disks->drives[slot].bridge, disks->drives[slot].bytes));
    }
    return true;
}

static bool leave(void *own, struct driver *driver, struct text *why)
{
    struct disks *disks = own;
    (void)driver;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        struct bridge *bridge = disks->drives[slot].bridge;
        if (bridge != NULL ? bridge_leave(bridge)
                           : disks->relays[slot] == NULL || relay_leave(disks->relays[slot]))
            continue;
        text_fail(why, CODE_EXPORT,
                  "a disk has requests that are not answered yet; let the VM run, and try again");
        return false;
    }
    return true;
}

static void stay(void *own, struct driver *driver)
{
    struct disks *disks = own;
    (void)driver;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        if (disks->relays[slot] != NULL)
            relay_stay(disks->relays[slot]);
        if (disks->drives[slot].bridge != NULL)
            bridge_stay(disks->drives[slot].bridge);
    }
}

const struct part disks_part = {.own_bytes = sizeof(struct disks),
                                .assemble = assemble,
                                .serve = serve,
                                .obey = obey,
                                .tell = tell,
                                .leave = leave,
                                .stay = stay};
