// SPDX-License-Identifier: Apache-2.0
// The XML configuration of Hyper-V 2008 to 2012 R2. Each device is an element that is named after
// a GUID, so devices are recognized by their children.
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/xml.h"

enum { MIB = 1 << 20 };

// A generation 1 VM boots from this controller.
#define IDE_CONTROLLER "_83f8638b-8dca-4152-9eda-2ca8b33039b4_"

static bool is_numbered(const xmlNode *node, const char *prefix)
{
    return strncasecmp(xml_name(node), prefix, strlen(prefix)) == 0;
}

static bool read_drive(const xmlNode *drive, struct source_vm *vm, struct text *why)
{
    const char *type = xml_child_text(drive, "type"), *path = xml_child_text(drive, "pathname");
    if (*path == '\0')
        return true;
    if (strcasecmp(type, "ISO") == 0) {
        source_omit(vm, "CD-ROM drive with %s", path);
        return true;
    }
    struct source_disk *disk = source_add_disk(vm, why);
    if (disk == NULL)
        return false;
    const char *slash = strrchr(path, '\\');
    text_copy(disk->label, sizeof(disk->label), slash != NULL ? slash + 1 : path);
    source_set_file(disk, path);
    disk->order = !xml_is(drive->parent->parent, IDE_CONTROLLER);
    if (strcasecmp(type, "VHD") != 0)
        text_copy(disk->obstacle, sizeof(disk->obstacle), "it is a physical disk");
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
    text_copy(nic->network, sizeof(nic->network), xml_text(xml_find(device, "AltSwitchName")));
    source_set_mac(vm, nic, xml_child_text(device, "address"));
    source_set_mac(vm, nic, xml_child_text(device, "MacAddress"));
    return true;
}

static bool read_device(const xmlNode *device, struct source_vm *vm, struct text *why)
{
    if (xml_find(device, "AltSwitchName") != NULL || xml_child(device, "MacAddress") != NULL)
        return read_nic(device, vm, why);
    XML_FOR_EACH (controller, device, NULL) {
        if (!is_numbered(controller, "controller"))
            continue;
        XML_FOR_EACH (drive, controller, NULL) {
            if (is_numbered(drive, "drive") && !read_drive(drive, vm, why))
                return false;
        }
    }
    return true;
}

bool xml_read_hyperv(const xmlNode *root, struct source_vm *vm, struct text *why)
{
    const xmlNode *properties = xml_child(root, "properties");
    const xmlNode *settings = xml_child(root, "settings");
    const xmlNode *bank = xml_child(xml_child(settings, "memory"), "bank");
    if (properties == NULL || bank == NULL) {
        text_fail(why, CODE_SOURCE, "it is not the configuration of a Hyper-V VM");
        return false;
    }
    text_copy(vm->name, sizeof(vm->name), xml_child_text(properties, "name"));
    text_copy(vm->notes, sizeof(vm->notes), xml_child_text(properties, "notes"));
    source_set_uuid(vm, xml_text(xml_find(root, "bios_guid")));
    bool is_secure = source_is_true(xml_text(xml_find(root, "secure_boot_enabled")));
    vm->firmware = strcmp(xml_child_text(properties, "subtype"), "1") != 0 ? SOURCE_BIOS
                   : is_secure                                             ? SOURCE_SECURE_BOOT
                                                                           : SOURCE_UEFI;
    vm->has_local_clock = true;
    if (source_is_true(xml_child_text(bank, "dynamic_memory_enabled")))
        source_omit(vm, "dynamic memory: the VM gets its startup size");
    XML_FOR_EACH (device, root, NULL) {
        if (!read_device(device, vm, why))
            return false;
    }
    return source_parse_number("memory size", xml_child_text(bank, "size"), MIB,
                               SOURCE_MEMORY_BYTES_MAX, &vm->memory_bytes, why) &&
           source_parse_count("number of vCPUs",
                              xml_child_text(xml_child(settings, "processors"), "count"),
                              &vm->vcpu_count, why);
}
