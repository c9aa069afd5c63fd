// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/disks/disks.h"

#include "base/text.h"
#include "hypervisor/engine/qemu/disks/relay.h"
#include "hypervisor/engine/qemu/disks/rings.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

enum { FIRST_BOOT_INDEX = 100 }; // leaves room for the kernel and the CD-ROM drives before them

struct disks {
    unsigned queue_count; // of each; QEMU's default would follow the number of vCPUs
    struct relay *relays[MACHINE_CARD_SLOT]; // by slot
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

static void add_device(const struct disks *disks, struct assembly *assembly, unsigned slot)
{
    assembly_add_in_slot(assembly, slot,
                         MEMBERS(STRING("driver", "vhost-user-blk-pci"),
                                 STRING("chardev", name_of("disk", slot).text),
                                 NUMBER("num-queues", disks->queue_count),
                                 NUMBER("bootindex", FIRST_BOOT_INDEX + slot)));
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
        add_back_end(disks, driver, assembly, slot,
                     facts == NULL && driver->facts != NULL ? no_facts : facts);
        add_device(disks, assembly, slot);
    }
}

static void serve(void *own, struct driver *driver)
{
    struct disks *disks = own;
    (void)driver;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        if (disks->relays[slot] != NULL)
            relay_serve(disks->relays[slot]);
    }
}

// --- coming and going ----------------------------------------------------------------------------

static void release(struct disks *disks, struct driver *driver, unsigned slot)
{
    if (disks->relays[slot] == NULL)
        return;
    driver_command(driver, "chardev-remove", MEMBERS(STRING("id", name_of("disk", slot).text)));
    relay_free(disks->relays[slot]);
    disks->relays[slot] = NULL;
}

static void plug(struct disks *disks, struct driver *driver, unsigned slot)
{
    TEXT(why, 500);
    struct assembly assembly = {.monitor = &driver->monitor, .why = &why};
    add_back_end(disks, driver, &assembly, slot, NULL);
    if (disks->relays[slot] != NULL)
        relay_serve(disks->relays[slot]);
    add_device(disks, &assembly, slot);
    if (assembly.has_failed) {
        vm_log_failure(&why);
        release(disks, driver, slot);
    }
    driver_report(driver, assembly.has_failed ? REPORT_REFUSED : REPORT_PLUGGED, slot, 0);
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    (void)files;
    if (order->index < MACHINE_DISK_SLOT || order->index >= MACHINE_CARD_SLOT)
        return false;
    if (order->what == ORDER_PLUG)
        plug(own, driver, order->index);
    if (order->what == ORDER_RELEASE) {
        release(own, driver, order->index);
        driver_report(driver, REPORT_LEFT, order->index, 0);
    }
    return order->what == ORDER_PLUG || order->what == ORDER_RELEASE;
}

// --- moves ---------------------------------------------------------------------------------------

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    struct disks *disks = own;
    (void)driver, (void)why;
    json_add_number(facts, "disk_queues", disks->queue_count);
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        if (disks->relays[slot] != NULL)
            json_object_object_add(facts, name_of("disk", slot).text,
                                   relay_tell(disks->relays[slot]));
    }
    return true;
}

static bool leave(void *own, struct driver *driver, struct text *why)
{
    struct disks *disks = own;
    (void)driver;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_CARD_SLOT; slot++) {
        if (disks->relays[slot] == NULL || relay_leave(disks->relays[slot]))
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
    }
}

const struct part disks_part = {.own_bytes = sizeof(struct disks),
                                .assemble = assemble,
                                .serve = serve,
                                .obey = obey,
                                .tell = tell,
                                .leave = leave,
                                .stay = stay};
