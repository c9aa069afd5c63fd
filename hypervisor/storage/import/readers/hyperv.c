// SPDX-License-Identifier: Apache-2.0
// The configuration of a Hyper-V VM: the XML of 2008 to 2012 R2, or the same tree from a .vmcx
// file. Each device is an element that is named after a GUID, so most are recognized by their
// children.
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/xml.h"

enum { MIB = 1 << 20, DEVICES_MAX = 1000, NUMBER_BITS = 16, NUMBER_MAX = 0xffff };

// A generation 1 VM boots from this controller.
#define IDE_CONTROLLER  "_83f8638b-8dca-4152-9eda-2ca8b33039b4_"
#define VLAN_FEATURE    "Feature_952C5004-4465-451C-8CB8-FA9AB382B773"
#define OFFLOAD_FEATURE "Feature_C885BFD1-ABB7-418F-8163-9F379C9F7166"

static bool is_numbered(const xmlNode *node, const char *prefix)
{
    return strncasecmp(xml_name(node), prefix, strlen(prefix)) == 0;
}

static uint64_t number_of(const xmlNode *node)
{
    const char *name = xml_name(node);
    return strtoull(name + strcspn(name, "0123456789"), NULL, 10) & NUMBER_MAX;
}

// `rank` is that of its device.
static bool read_drive(const xmlNode *drive, uint64_t rank, struct source_vm *vm, struct text *why)
{
    const char *type = xml_child_text(drive, "type"), *path = xml_child_text(drive, "pathname");
    bool is_ide = xml_node_is(drive->parent->parent, IDE_CONTROLLER);
    if (strcasecmp(type, "ISO") == 0) {
        TEXT(label, SOURCE_WORD_BYTES);
        text_add(&label, "%s%u:%u", is_ide ? "ide" : "scsi", (unsigned)number_of(drive->parent),
                 (unsigned)number_of(drive));
        source_add_cdrom(vm, label.bytes, path);
        return true;
    }
    if (*path == '\0')
        return true;
    if (strcasecmp(type, "VFD") == 0) {
        source_omit(vm, "floppy drive with %s", path);
        return true;
    }
    struct source_disk *disk = source_add_disk(vm, why);
    if (disk == NULL)
        return false;
    const char *slash = strrchr(path, '\\');
    text_copy(disk->label, sizeof(disk->label), slash != NULL ? slash + 1 : path);
    source_set_file(disk, path);
    text_copy(disk->bus, sizeof(disk->bus), is_ide ? "ide" : "Hyper-V SCSI");
    disk->order = (is_ide ? 0 : rank) << 2 * NUMBER_BITS | number_of(drive->parent) << NUMBER_BITS |
                  number_of(drive);
    if (source_is_true(xml_child_text(drive, "persistent_reservations_supported")))
        source_omit(vm, "the sharing of %s with other VMs: this VM gets its own copy", disk->label);
    if (strtoll(xml_child_text(drive, "iops_limit"), NULL, 10) > 0)
        source_omit(vm, "the I/O limit of %s", disk->label);
    if (strcasecmp(type, "VHD") != 0)
        text_copy(disk->obstacle, sizeof(disk->obstacle), "it is a physical disk");
    xml_list_unread(vm, UNREAD_HYPERV, drive, "drive", disk->label);
    return true;
}

static bool read_nic(const xmlNode *device, struct source_vm *vm, struct text *why)
{
    struct source_nic *nic = source_add_nic(vm, why);
    struct text label;
    if (nic == NULL)
        return false;
    text_init(&label, nic->label, sizeof(nic->label));
    text_add(&label, "net%u", vm->nic_count - 1);
    text_copy(nic->network, sizeof(nic->network), xml_text(xml_node_find(device, "AltSwitchName")));
    const char *mac = xml_child_text(
        device, xml_node_child(device, "MacAddress") != NULL ? "MacAddress" : "address");
    if (mac[strspn(mac, "0-")] != '\0') // a dynamic address is assigned at the first start
        source_set_mac(vm, nic, mac);
    text_copy(nic->model, sizeof(nic->model), "Hyper-V");
    nic->is_disconnected = strcasecmp(xml_child_text(device, "IsConnected"), "false") == 0;
    // Their settings are in an undocumented binary form.
    XML_FOR_EACH (feature, xml_node_child(device, "Connection"), NULL) {
        if (xml_node_is(feature, VLAN_FEATURE))
            source_omit(vm, "the VLAN of %s: give --network %s=BRIDGE,vlan=ID", nic->label,
                        nic->label);
        else if (is_numbered(feature, "Feature_") && !xml_node_is(feature, OFFLOAD_FEATURE))
            source_omit(vm, "the switch port settings of %s", nic->label);
        else
            continue;
        xml_node_skip(feature);
    }
    xml_list_unread(vm, UNREAD_HYPERV, device, xml_name(device), nic->label);
    return true;
}

static bool read_device(const xmlNode *device, uint64_t rank, struct source_vm *vm,
                        struct text *why)
{
    if (xml_node_find(device, "AltSwitchName") != NULL ||
        xml_node_child(device, "MacAddress") != NULL)
        return read_nic(device, vm, why);
    XML_FOR_EACH (controller, device, NULL) {
        if (is_numbered(controller, "port") && *xml_child_text(controller, "connection") != '\0')
            source_omit(vm, "serial %s", xml_name(controller));
        if (!is_numbered(controller, "controller"))
            continue;
        XML_FOR_EACH (drive, controller, NULL) {
            if (is_numbered(drive, "drive") && !read_drive(drive, rank, vm, why))
                return false;
        }
    }
    return true;
}

static const xmlNode *find_device(const xmlNode *root, const xmlNode *entry)
{
    TEXT(name, SOURCE_WORD_BYTES);
    text_add(&name, "_%s_", xml_child_text(entry, "instance"));
    return xml_node_child(root, name.bytes);
}

// A device may have no setting but its entry in the manifest.
static void omit_device(const xmlNode *entry, struct source_vm *vm)
{
    TEXT(key, SOURCE_NAME_BYTES);
    text_add(&key, "manifest/%s", xml_child_text(entry, "name"));
    unread_list(vm, UNREAD_HYPERV, key.bytes, xml_child_text(entry, "name"), "");
}

// The manifest has the devices in the order in which the guest finds them.
static bool read_devices(const xmlNode *root, struct source_vm *vm, struct text *why)
{
    const xmlNode *listed[DEVICES_MAX];
    size_t count = 0;
    for (unsigned number = 0; number < DEVICES_MAX; number++) {
        TEXT(name, SOURCE_WORD_BYTES);
        text_add(&name, "vdev%03u", number);
        const xmlNode *entry = xml_node_child(xml_node_child(root, "manifest"), name.bytes);
        if (entry == NULL)
            continue;
        omit_device(entry, vm);
        listed[count++] = find_device(root, entry);
        if (!read_device(listed[count - 1], count, vm, why))
            return false;
    }
    uint64_t rank = count;
    XML_FOR_EACH (device, root, NULL) {
        size_t i = 0;
        while (i < count && listed[i] != device)
            i++;
        if (i == count && !read_device(device, ++rank, vm, why))
            return false;
    }
    return true;
}

static void omit_settings(const xmlNode *settings, struct source_vm *vm)
{
    const xmlNode *processors = xml_node_child(settings, "processors");
    if (source_is_true(xml_text(xml_node_find(settings, "dynamic_memory_enabled"))))
        source_omit(vm, "dynamic memory: the VM gets its startup size");
    if (source_is_true(
            xml_child_text(xml_node_child(processors, "nested_virtualization"), "enabled")))
        source_omit(vm, "nested virtualization");
    if (strtoll(xml_child_text(processors, "reservation"), NULL, 10) > 0)
        source_omit(vm, "CPU reservation");
    source_omit(vm, "the SMBIOS manufacturer and serial numbers");
}

bool xml_read_hyperv(const xmlNode *root, struct source_vm *vm, struct text *why)
{
    const xmlNode *properties = xml_node_child(root, "properties");
    const xmlNode *settings = xml_node_child(root, "settings");
    const xmlNode *bank = xml_node_child(xml_node_child(settings, "memory"), "bank");
    if (properties == NULL || bank == NULL) {
        text_fail(why, CODE_SOURCE, "it is not the configuration of a Hyper-V VM");
        return false;
    }
    text_copy(vm->name, sizeof(vm->name), xml_child_text(properties, "name"));
    source_set_notes(vm, xml_child_text(properties, "notes"));
    source_set_uuid(vm, xml_text(xml_node_find(root, "bios_guid")));
    bool is_secure = source_is_true(xml_text(xml_node_find(root, "secure_boot_enabled")));
    vm->firmware = strcmp(xml_child_text(properties, "subtype"), "1") != 0 ? SOURCE_BIOS
                   : is_secure                                             ? SOURCE_SECURE_BOOT
                                                                           : SOURCE_UEFI;
    vm->has_local_clock = vm->has_hyperv = true;
    vm->has_old_smbios = vm->firmware == SOURCE_BIOS; // generation 1 has SMBIOS 2.3
    // The manifest of generation 2 lists a TPM even if it is off.
    vm->has_tpm =
        source_is_true(xml_text(xml_node_find(xml_node_child(root, "security"), "tpm_enabled")));
    omit_settings(settings, vm);
    if (!read_devices(root, vm, why) ||
        !source_parse_number("memory size", xml_child_text(bank, "size"), MIB,
                             SOURCE_MEMORY_BYTES_MAX, &vm->memory_bytes, why) ||
        !source_parse_count("number of vCPUs",
                            xml_child_text(xml_node_child(settings, "processors"), "count"),
                            &vm->vcpu_count, why))
        return false;
    vm->cores = vm->vcpu_count; // Hyper-V adds a socket only for another NUMA node
    xml_list_unread(vm, UNREAD_HYPERV, root, "", "");
    return true;
}
