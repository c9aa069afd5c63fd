// SPDX-License-Identifier: Apache-2.0
// The schema demands the elements of an Item in alphabetical order.
#include "hypervisor/storage/export/ovf_writer.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm_drives.h"

#define CIM "http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_"

// InstanceIDs. A controller's is that of its bus.
enum { ID_CONTROLLERS = 10, ID_DISKS = 100, ID_CDROMS = 200, ID_NICS = 300, ID_TPM = 400 };
enum { TYPE_SCSI = 6, TYPE_OTHER_STORAGE = 20 };
enum { SCSI_OWN_UNIT = 7, UNITS = 15 }; // that a SCSI or NVMe controller has for disks

static const struct controller {
    unsigned type;
    const char *subtype;
} controllers[HARDWARE_BUSES] = {
    [HARDWARE_BUS_AHCI] = {TYPE_OTHER_STORAGE, "vmware.sata.ahci"},
    [HARDWARE_BUS_PVSCSI] = {TYPE_SCSI, "VirtualSCSI"},
    [HARDWARE_BUS_LSI_SAS] = {TYPE_SCSI, "lsilogicsas"},
    [HARDWARE_BUS_NVME] = {TYPE_OTHER_STORAGE, "vmware.nvme.controller"},
};

static const char *const nic_subtypes[CARD_MODELS] = {
    [CARD_VIRTIO] = "E1000",
    [CARD_E1000] = "E1000",
    [CARD_E1000E] = "E1000E",
    [CARD_VMXNET3] = "VmxNet3",
};

struct writer {
    FILE *out;
    const struct vm *vm;
    bool has_controller[HARDWARE_BUSES];
    unsigned units[TYPE_OTHER_STORAGE + 1]; // that are taken, by the type of controller
    unsigned scsi_count;
};

static void put_between(FILE *out, const char *before, const char *text, const char *after)
{
    size_t capacity = strlen(text) + 1;
    CLEANUP_FREE char *clean = memcpy(memory_new(capacity), text, capacity);
    charset_clean(clean, capacity, "\t\n");
    fputs(before, out);
    for (const char *at = clean; *at != '\0'; at++) {
        if (strchr("<>&'\"", *at) != NULL)
            fprintf(out, "&#%d;", *at);
        else
            fputc(*at, out);
    }
    fputs(after, out);
}

static void put_setting(FILE *out, const char *key, const char *value)
{
    fprintf(out, "      <vmw:Config ovf:required=\"false\" vmw:key=\"%s\" vmw:value=\"%s\"/>\n",
            key, value);
}

static void put_identity(FILE *out, const char *name, unsigned number, unsigned id)
{
    fprintf(out,
            "        <rasd:ElementName>%s%u</rasd:ElementName>\n"
            "        <rasd:InstanceID>%u</rasd:InstanceID>\n",
            name, number, id);
}

static void put_type(FILE *out, const char *subtype, unsigned type)
{
    fprintf(out,
            "        <rasd:ResourceSubType>%s</rasd:ResourceSubType>\n"
            "        <rasd:ResourceType>%u</rasd:ResourceType>\n",
            subtype, type);
}

// --- sections ------------------------------------------------------------------------------------

static void put_disk_sections(FILE *out, const struct ovf_disk *disks, unsigned count)
{
    fputs("  <References>\n", out);
    for (unsigned i = 0; i < count; i++)
        fprintf(out, "    <File ovf:href=\"%s\" ovf:id=\"file%u\" ovf:size=\"%" PRIu64 "\"/>\n",
                disks[i].file, i, disks[i].file_bytes);
    fputs("  </References>\n  <DiskSection>\n    <Info>Virtual disks</Info>\n", out);
    for (unsigned i = 0; i < count; i++) {
        bool is_in_mib = disks[i].bytes % (1 << 20) == 0; // Proxmox VE does not read a plain "byte"
        fprintf(out,
                "    <Disk ovf:capacity=\"%" PRIu64 "\" ovf:capacityAllocationUnits=\"%s\" "
                "ovf:diskId=\"disk%u\" ovf:fileRef=\"file%u\" ovf:format=\"http://www.vmware.com/"
                "interfaces/specifications/vmdk.html#streamOptimized\"/>\n",
                disks[i].bytes >> (is_in_mib ? 20 : 0), is_in_mib ? "byte * 2^20" : "byte", i, i);
    }
    fputs("  </DiskSection>\n", out);
}

// Without an equals sign, which `lunvm import --network` would make hard to read.
static void name_network(const struct card_options *card, struct text *name)
{
    if (card->tap != NULL)
        text_add(name, "%s", strcmp(card->tap, CARD_USER) == 0 ? "NAT" : card->tap);
    else
        text_add(name, card->vlan != 0 ? "%s VLAN %u" : "%s", card->bridge, card->vlan);
}

static void put_networks(FILE *out, const struct machine_options *machine)
{
    char names[MACHINE_CARDS_MAX][64];
    fputs("  <NetworkSection>\n    <Info>Networks</Info>\n", out);
    for (unsigned i = 0; i < machine->card_count; i++) {
        struct text name;
        unsigned first = 0;
        text_init(&name, names[i], sizeof(names[i]));
        name_network(&machine->cards[i], &name);
        while (strcmp(names[first], name.bytes) != 0)
            first++;
        if (first == i)
            put_between(out, "    <Network ovf:name=\"", name.bytes, "\"/>\n");
    }
    fputs("  </NetworkSection>\n", out);
}

// --- items ---------------------------------------------------------------------------------------

static void put_size(FILE *out, const struct vm *vm)
{
    const struct machine_options *machine = &vm->machine;
    struct topology topology = topology_of(&machine->hardware, machine->vcpu_count);
    unsigned cores = topology.cores * topology.threads;
    fprintf(out,
            "      <Item>\n        <rasd:AllocationUnits>hertz * 10^6</rasd:AllocationUnits>\n"
            "        <rasd:ElementName>vCPUs</rasd:ElementName>\n"
            "        <rasd:InstanceID>1</rasd:InstanceID>\n"
            "        <rasd:ResourceType>3</rasd:ResourceType>\n"
            "        <rasd:VirtualQuantity>%u</rasd:VirtualQuantity>\n"
            "        <vmw:CoresPerSocket ovf:required=\"false\">%u</vmw:CoresPerSocket>\n"
            "      </Item>\n"
            "      <Item>\n        <rasd:AllocationUnits>byte * 2^20</rasd:AllocationUnits>\n"
            "        <rasd:ElementName>Memory</rasd:ElementName>\n"
            "        <rasd:InstanceID>2</rasd:InstanceID>\n"
            "        <rasd:ResourceType>4</rasd:ResourceType>\n"
            "        <rasd:VirtualQuantity>%" PRIu64 "</rasd:VirtualQuantity>\n      </Item>\n",
            machine->vcpu_count, machine->vcpu_count % cores == 0 ? cores : machine->vcpu_count,
            vm_memory_bytes(vm) >> 20);
}

// Opens the Item of a drive, after that of its controller if it is the first there. Returns the
// controller's InstanceID. Proxmox VE names a disk by its unit and the type of its controller
// alone, so controllers of one type share the numbers. AHCI has 30, and takes what fits no other.
static unsigned begin_drive(struct writer *writer, enum hardware_bus bus)
{
    if (controllers[bus].type == 0 || writer->units[controllers[bus].type] >= UNITS)
        bus = HARDWARE_BUS_AHCI;
    const struct controller *controller = &controllers[bus];
    unsigned unit = writer->units[controller->type]++, id = ID_CONTROLLERS + bus;
    if (!writer->has_controller[bus]) {
        writer->has_controller[bus] = true;
        fprintf(writer->out, "      <Item>\n        <rasd:Address>%u</rasd:Address>\n",
                controller->type == TYPE_SCSI ? writer->scsi_count++ : 0);
        put_identity(writer->out, vm_bus_names[bus], 0, id);
        put_type(writer->out, controller->subtype, controller->type);
        fputs("      </Item>\n", writer->out);
    }
    fprintf(writer->out, "      <Item>\n        <rasd:AddressOnParent>%u</rasd:AddressOnParent>\n",
            controller->type == TYPE_SCSI && unit >= SCSI_OWN_UNIT ? unit + 1 : unit);
    return id;
}

static void put_disk(struct writer *writer, unsigned index)
{
    enum hardware_bus bus = hardware_disk_bus(&writer->vm->machine.hardware, index);
    unsigned parent = begin_drive(writer, bus);
    fprintf(writer->out,
            "        <rasd:ElementName>disk%u</rasd:ElementName>\n"
            "        <rasd:HostResource>ovf:/disk/disk%u</rasd:HostResource>\n"
            "        <rasd:InstanceID>%u</rasd:InstanceID>\n"
            "        <rasd:Parent>%u</rasd:Parent>\n"
            "        <rasd:ResourceType>17</rasd:ResourceType>\n"
            "        <lunvm:Device ovf:required=\"false\" lunvm:model=\"%s\" lunvm:place=\"%u\"/>\n"
            "      </Item>\n",
            index, index, ID_DISKS + index, parent, vm_bus_names[bus], index);
}

static void put_cdrom(struct writer *writer, unsigned index)
{
    unsigned parent = begin_drive(writer, HARDWARE_BUS_AHCI);
    fputs("        <rasd:AutomaticAllocation>false</rasd:AutomaticAllocation>\n", writer->out);
    put_identity(writer->out, "cdrom", index, ID_CDROMS + index);
    fprintf(writer->out, "        <rasd:Parent>%u</rasd:Parent>\n", parent);
    put_type(writer->out, "vmware.cdrom.remotepassthrough", 15);
    fputs("      </Item>\n", writer->out);
}

static void put_nic(FILE *out, const struct card_options *card, unsigned index)
{
    TEXT(mac, 20);
    TEXT(network, 64);
    card_add_mac(&mac, card->mac);
    name_network(card, &network);
    fprintf(out,
            "      <Item>\n        <rasd:Address>%s</rasd:Address>\n"
            "        <rasd:AutomaticAllocation>%s</rasd:AutomaticAllocation>\n",
            mac.bytes, card->is_link_down ? "false" : "true");
    put_between(out, "        <rasd:Connection>", network.bytes, "</rasd:Connection>\n");
    put_identity(out, "ethernet", index, ID_NICS + index);
    put_type(out, nic_subtypes[card->model], 10);
    fprintf(out,
            "        <lunvm:Device ovf:required=\"false\" lunvm:model=\"%s\"/>\n      </Item>\n",
            card_model_names[card->model]);
}

// In the order in which the guest finds and names them, which need not be that of vm.json.
static void put_nics(FILE *out, const struct machine_options *machine)
{
    for (unsigned slot = MACHINE_CARD_SLOT, rank = 0; slot < MACHINE_SLOTS_END; slot++) {
        for (unsigned i = 0; i < machine->card_count; i++) {
            if (machine_card_slot(machine, i) == slot)
                put_nic(out, &machine->cards[i], rank++);
        }
    }
}

// VMware puts the bytes into SMBIOS as they are written, where the first three fields are
// little-endian.
static void put_uuid(FILE *out, const uint8_t uuid[HARDWARE_UUID_BYTES])
{
    static const uint8_t order[] = {3, 2, 1, 0, 5, 4, 7, 6};
    uint8_t stored[HARDWARE_UUID_BYTES];
    TEXT(text, 40);
    for (size_t i = 0; i < sizeof(stored); i++)
        stored[i] = uuid[i < sizeof(order) ? order[i] : i];
    text_add_uuid(&text, stored);
    if (!memory_is_zero(stored, sizeof(stored)))
        put_setting(out, "uuid", text.bytes);
}

static void put_board(FILE *out, const struct hardware *hardware)
{
    if (hardware->has_tpm) {
        fputs("      <Item ovf:required=\"false\">\n", out);
        put_identity(out, "tpm", 0, ID_TPM);
        put_type(out, "vmware.vtpm", 1);
        fputs("      </Item>\n", out);
    }
    put_setting(out, "firmware", hardware->uefi != HARDWARE_UEFI_OFF ? "efi" : "bios");
    if (hardware->uefi == HARDWARE_UEFI_SECURE)
        put_setting(out, "bootOptions.efiSecureBootEnabled", "true");
    put_uuid(out, hardware->uuid);
    fprintf(out,
            "      <lunvm:Board ovf:required=\"false\" lunvm:clock=\"%s\" lunvm:hyperv=\"%s\"/>\n",
            hardware->clock == HARDWARE_CLOCK_LOCAL ? "local" : "utc",
            hardware->has_hyperv ? "true" : "false");
}

static void put_hardware(struct writer *writer)
{
    const struct machine_options *machine = &writer->vm->machine;
    FILE *out = writer->out;
    fputs("    <VirtualHardwareSection>\n      <Info>Virtual hardware</Info>\n      <System>\n"
          "        <vssd:ElementName>Virtual Hardware Family</vssd:ElementName>\n"
          "        <vssd:InstanceID>0</vssd:InstanceID>\n"
          "        <vssd:VirtualSystemType>vmx-14</vssd:VirtualSystemType>\n      </System>\n",
          out);
    put_size(out, writer->vm);
    for (unsigned i = 0; i < writer->vm->disk_count; i++)
        put_disk(writer, i);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX && machine->cdroms[i].is_present; i++)
        put_cdrom(writer, i);
    put_nics(out, machine);
    put_board(out, &machine->hardware);
    fputs("    </VirtualHardwareSection>\n", out);
}

char *ovf_write(const struct vm *vm, const char *notes, const struct ovf_disk *disks)
{
    char *bytes = NULL;
    size_t length;
    struct writer writer = {.out = open_memstream(&bytes, &length), .vm = vm};
    FILE *out = writer.out;
    CHECK(out != NULL);
    fputs("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
          "<Envelope xmlns=\"http://schemas.dmtf.org/ovf/envelope/1\"\n"
          "    xmlns:ovf=\"http://schemas.dmtf.org/ovf/envelope/1\"\n"
          "    xmlns:rasd=\"" CIM "ResourceAllocationSettingData\"\n"
          "    xmlns:vssd=\"" CIM "VirtualSystemSettingData\"\n"
          "    xmlns:vmw=\"http://www.vmware.com/schema/ovf\" xmlns:lunvm=\"urn:lunvm:ovf:1\">\n",
          out);
    put_disk_sections(out, disks, vm->disk_count);
    put_networks(out, &vm->machine);
    put_between(out, "  <VirtualSystem ovf:id=\"", vm->name, "\">\n    <Info>A VM</Info>\n");
    put_between(out, "    <Name>", vm->name, "</Name>\n");
    // lunvm does not know the guest's system; 102 is "Other 64-Bit" in CIM_OperatingSystem.
    fputs("    <OperatingSystemSection ovf:id=\"102\" vmw:osType=\"otherGuest64\">\n"
          "      <Info>The guest operating system</Info>\n    </OperatingSystemSection>\n",
          out);
    if (*notes != '\0')
        put_between(out, "    <AnnotationSection>\n      <Info>Notes</Info>\n      <Annotation>",
                    notes, "</Annotation>\n    </AnnotationSection>\n");
    put_hardware(&writer);
    if (vm->disk_count > 0 && !vm->machine.hardware.boots_cdrom_first)
        fprintf(out,
                "    <vmw:BootOrderSection ovf:required=\"false\" vmw:instanceId=\"%d\" "
                "vmw:type=\"disk\">\n      <Info>The boot disk</Info>\n"
                "    </vmw:BootOrderSection>\n",
                ID_DISKS);
    fputs("  </VirtualSystem>\n</Envelope>\n", out);
    CHECK(fclose(out) == 0);
    return bytes;
}
