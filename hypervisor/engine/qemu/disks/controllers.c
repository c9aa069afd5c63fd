// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/disks/controllers.h"

#include <string.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum { SECTOR_BYTES = 512, PHYSICAL_SECTOR_BYTES = 4096, PCI_FUNCTIONS = 8 };
enum { HEADS = 16, TRACK_SECTORS = 63, CYLINDERS_MIN = 2, CYLINDERS_MAX = 16383 };

static const struct {
    const char *controller, *disk; // NULL: the controller is the disk
} models[HARDWARE_BUSES] = {
    [HARDWARE_BUS_AHCI] = {"ich9-ahci", "ide-hd"},
    [HARDWARE_BUS_VIRTIO_SCSI] = {"virtio-scsi-pci", "scsi-hd"},
    [HARDWARE_BUS_PVSCSI] = {"pvscsi", "scsi-hd"},
    [HARDWARE_BUS_LSI] = {"lsi53c895a", "scsi-hd"},
    [HARDWARE_BUS_LSI_SAS] = {"mptsas1068", "scsi-hd"},
    [HARDWARE_BUS_NVME] = {"nvme", NULL},
};

bool controller_can_grow(enum hardware_bus bus)
{
    return models[bus].disk != NULL;
}

// Without it QEMU reads the partition table at its start, when a destination does not have the
// disk.
static void add_geometry(struct json_object *device, uint64_t bytes)
{
    uint64_t cylinders = bytes / SECTOR_BYTES / HEADS / TRACK_SECTORS;
    json_add_number(device, "cyls",
                    cylinders < CYLINDERS_MIN   ? CYLINDERS_MIN
                    : cylinders > CYLINDERS_MAX ? CYLINDERS_MAX
                                                : cylinders);
    json_add_number(device, "heads", HEADS);
    json_add_number(device, "secs", TRACK_SECTORS);
}

// Linux ignores a SAS disk without an address. Those that begin with 3 are assigned locally.
static uint64_t make_sas_address(const char *serial)
{
    return UINT64_C(3) << 60 | crc32c(0, serial, strlen(serial));
}

// QEMU could not plug its disk in again, so it is on the root bus, where the guest cannot eject it.
static void add_ahci(struct assembly *assembly, const char *id, unsigned rank,
                     struct json_object *controller)
{
    TEXT(address, 16);
    text_add(&address, "0x%x.%u", ROOT_SLOT_AHCI + rank / PCI_FUNCTIONS, rank % PCI_FUNCTIONS);
    json_add_text(controller, "id", id);
    json_add_text(controller, "bus", "pcie.0");
    json_add_text(controller, "addr", address.bytes);
    json_add_flag(controller, "multifunction", true);
    assembly_add(assembly, ASSEMBLY_DEVICE, controller);
}

// By default the number of queues would follow that of the vCPUs.
static void add_with_disk(struct assembly *assembly, unsigned slot, enum hardware_bus bus,
                          unsigned rank, struct json_object *disk)
{
    const struct name id = name_of("slot", slot);
    struct json_object *controller = MEMBERS(STRING("driver", models[bus].controller));
    TEXT(place, sizeof(id) + 2);
    TEXT(ignored, 1); // the assembly has the first failure
    if (bus == HARDWARE_BUS_VIRTIO_SCSI)
        json_add_number(controller, "num_queues", 1);
    if (bus == HARDWARE_BUS_AHCI)
        add_ahci(assembly, id.text, rank, controller);
    else
        assembly_add_in_slot(assembly, slot, controller);
    bool has_controller = !assembly->has_failed;
    text_add(&place, "%s.0", id.text);
    json_add_text(disk, "bus", place.bytes);
    assembly_add(assembly, ASSEMBLY_DEVICE, disk);
    if (has_controller && assembly->has_failed && assembly->monitor != NULL)
        monitor_do(assembly->monitor, "device_del", MEMBERS(STRING("id", id.text)), &ignored);
}

void controller_fill_ahci_slots(struct assembly *assembly, uint32_t ranks)
{
    for (unsigned first = 0; first < MACHINE_DISKS_MAX; first += PCI_FUNCTIONS) {
        uint8_t functions = (uint8_t)(ranks >> first);
        if (functions != 0 && (functions & 1) == 0)
            add_ahci(assembly, name_of("filler", first).text, first,
                     MEMBERS(STRING("driver", models[HARDWARE_BUS_AHCI].controller)));
    }
}

void controller_add(struct assembly *assembly, struct controller_place place, enum hardware_bus bus,
                    const struct drive *drive, const struct hardware *hardware)
{
    const struct bridge_disk disk = bridge_get_disk(drive->bridge);
    if (bus == HARDWARE_BUS_AHCI && disk.sector_bytes != SECTOR_BYTES) {
        assembly_fail(
            assembly, CODE_UNSUPPORTED,
            "QEMU's AHCI cannot have a disk with 4096-byte sectors; choose another --disk-bus");
        return;
    }
    struct json_object *device = MEMBERS(
        STRING("driver", models[bus].disk != NULL ? models[bus].disk : models[bus].controller),
        STRING("drive", drive->node.text), STRING("serial", disk.serial),
        NUMBER("bootindex", place.boot_index), STRING("write-cache", "on"),
        NUMBER("logical_block_size", disk.sector_bytes),
        NUMBER("physical_block_size",
               hardware->has_small_sectors ? disk.sector_bytes : PHYSICAL_SECTOR_BYTES));
    if (models[bus].disk == NULL) {
        assembly_add_in_slot(assembly, place.slot, device);
        return;
    }
    if (bus == HARDWARE_BUS_LSI_SAS)
        json_add_number(device, "wwn", make_sas_address(disk.serial));
    add_geometry(device, disk.bytes);
    add_with_disk(assembly, place.slot, bus, place.rank, device);
}
