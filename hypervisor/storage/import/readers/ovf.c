// SPDX-License-Identifier: Apache-2.0
// An OVF descriptor (DMTF DSP0243, versions 1 and 2) with the extensions of VMware and VirtualBox.
//
//   Item of type 17 ── HostResource ──► Disk ── fileRef ──► File ── href ──► the file
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/vmware.h"
#include "hypervisor/storage/import/readers/xml.h"

// ResourceType of CIM_ResourceAllocationSettingData.
enum {
    TYPE_PROCESSOR = 3,
    TYPE_MEMORY = 4,
    TYPE_IDE = 5,
    TYPE_SCSI = 6,
    TYPE_ETHERNET = 10,
    TYPE_FLOPPY = 14,
    TYPE_CD = 15,
    TYPE_DVD = 16,
    TYPE_DISK = 17,
    TYPE_OTHER_STORAGE = 20,
    TYPE_USB = 23,
    TYPE_GRAPHICS = 24,
    TYPE_LOGICAL_DISK = 31,
};
enum { ITEMS_MAX = 1024 };
enum { MIB = 1 << 20, NUMBER_MAX = 0xffff, NUMBER_BITS = 16, VSPHERE_8_VERSION = 20 };
#define DISK_BYTES_MAX (UINT64_C(1) << 56)

struct reader {
    const xmlNode *root, *system, *hardware;
    const char *configuration; // the default deployment option, or ""
    bool boots_from_disk;      // the first source of the BootDeviceSection is one of the disks
    struct source_vm *vm;
    struct text *why;
};

// Older descriptors write <Section xsi:type="ovf:DiskSection_Type">.
static bool is_section(const xmlNode *node, const char *name)
{
    if (!xml_node_is(node, "Section") && !xml_node_is(node, "Content"))
        return xml_node_is(node, name);
    const char *type = strstr(xml_attribute(node, "type"), name);
    return type != NULL && strcmp(type + strlen(name), "_Type") == 0;
}

static const xmlNode *find_section(const xmlNode *parent, const char *name)
{
    XML_FOR_EACH (child, parent, NULL) {
        if (is_section(child, name))
            return child;
    }
    return NULL;
}

static const xmlNode *find_by(const xmlNode *parent, const char *name, const char *attribute,
                              const char *value)
{
    XML_FOR_EACH (child, parent, name) {
        if (strcmp(xml_attribute(child, attribute), value) == 0)
            return child;
    }
    return NULL;
}

static const char *first_of(const char *one, const char *other)
{
    return *one != '\0' ? one : other;
}

static uint64_t small_number(const xmlNode *item, const char *name)
{
    uint64_t number = strtoull(xml_child_text(item, name), NULL, 10);
    return number < NUMBER_MAX ? number : NUMBER_MAX;
}

static const char *item_name(const xmlNode *item)
{
    return first_of(xml_child_text(item, "ElementName"),
                    first_of(xml_child_text(item, "Caption"), xml_child_text(item, "InstanceID")));
}

static const char *vmware_setting(const struct reader *reader, const char *key)
{
    XML_FOR_EACH (child, reader->hardware, NULL) {
        if (xml_node_has(child, "key", key)) {
            xml_node_skip(child);
            return xml_attribute(child, "value");
        }
    }
    return "";
}

// "byte * 2^20" (DSP0004), or a word such as "MegaBytes". `unit` keeps its value if there is none.
static bool parse_unit(const char *units, uint64_t *unit, struct text *why)
{
    static const struct {
        const char *spelling;
        unsigned shift;
    } known[] = {
        {"byte", 0},      {"b", 0},         {"kilobyte", 10}, {"kb", 10},       {"kib", 10},
        {"megabyte", 20}, {"mb", 20},       {"mib", 20},      {"gigabyte", 30}, {"gb", 30},
        {"gib", 30},      {"terabyte", 40}, {"tb", 40},       {"tib", 40},      {"byte*1024", 10},
    };
    TEXT(word, SOURCE_WORD_BYTES);
    for (const char *at = units; *at != '\0'; at++) {
        if (!isspace((unsigned char)*at) && tolower((unsigned char)*at) != 's')
            text_add(&word, "%c", tolower((unsigned char)*at));
    }
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        if (strcmp(word.bytes, known[i].spelling) == 0) {
            *unit = UINT64_C(1) << known[i].shift;
            return true;
        }
    }
    for (unsigned base = 2; base <= 10; base += 8) {
        for (uint64_t power = 0, value = 1; value <= UINT64_C(1) << 40; power++, value *= base) {
            TEXT(spelling, SOURCE_WORD_BYTES);
            text_add(&spelling, "byte*%u^%u", base, (unsigned)power);
            if (strcmp(word.bytes, spelling.bytes) == 0) {
                *unit = value;
                return true;
            }
        }
    }
    if (*units != '\0')
        text_fail(why, CODE_SOURCE, "unknown allocation unit '%.60s' (example: byte * 2^20)",
                  units);
    return *units == '\0';
}

// --- disks ---------------------------------------------------------------------------------------

// Each of these sections names one device, the first to boot from first.
static void place_by_sections(const struct reader *reader, const xmlNode *item,
                              struct source_disk *disk)
{
    const char *id = xml_child_text(item, "InstanceID");
    uint64_t place = 0;
    XML_FOR_EACH (section, reader->system, "BootOrderSection") {
        if (*id != '\0' && xml_node_has(section, "instanceId", id) && place < VMWARE_BOOT_PLACES) {
            disk->order = place;
            reader->vm->names_boot_disk = true;
            return;
        }
        place++;
    }
}

// OVF 2 has lists of boot sources, of which the first is in force.
static const xmlNode *find_boot_sources(const struct reader *reader)
{
    return xml_node_child(find_section(reader->system, "BootDeviceSection"),
                          "CIM_BootConfigSetting");
}

static void place_by_boot_sources(struct reader *reader, const xmlNode *item,
                                  struct source_disk *disk)
{
    const char *id = xml_child_text(item, "InstanceID");
    uint64_t place = 0;
    XML_FOR_EACH (source, find_boot_sources(reader), "CIM_BootSourceSetting") {
        if (*id != '\0' && strcmp(xml_child_text(source, "InstanceID"), id) == 0 &&
            place < VMWARE_BOOT_PLACES) {
            disk->order = place;
            reader->vm->names_boot_disk = true;
            reader->boots_from_disk |= place == 0;
            return;
        }
        place++;
    }
}

// As for a .vmx file: SCSI, SATA, IDE, NVMe; then by controller and unit.
static void place_disk(struct reader *reader, const xmlNode *item, struct source_disk *disk)
{
    const char *parent = xml_child_text(item, "Parent");
    const xmlNode *controller = xml_node_child(reader->hardware, NULL);
    while (controller != NULL &&
           (*parent == '\0' || strcmp(xml_child_text(controller, "InstanceID"), parent) != 0))
        controller = xml_next(controller, NULL);
    uint64_t type = small_number(controller, "ResourceType");
    const char *subtype = xml_child_text(controller, "ResourceSubType");
    uint64_t rank = type == TYPE_SCSI                     ? 1
                    : strcasestr(subtype, "nvme") != NULL ? 4
                    : type == TYPE_OTHER_STORAGE          ? 2
                                                          : 3;
    disk->controller = source_controller_of(subtype);
    disk->order = rank << 3 * NUMBER_BITS | small_number(controller, "Address") << 2 * NUMBER_BITS |
                  small_number(controller, "InstanceID") << NUMBER_BITS |
                  small_number(item, "AddressOnParent");
    const char *bus = (const char *const[]){"scsi", "sata", "ide", "nvme"}[rank - 1];
    TEXT(device, SOURCE_WORD_BYTES);
    text_add(&device, "%s%u:%u", bus, (unsigned)small_number(controller, "Address"),
             (unsigned)small_number(item, "AddressOnParent"));
    if (controller != NULL)
        text_copy(disk->bus, sizeof(disk->bus), rank == 1 ? first_of(subtype, bus) : bus);
    vmware_place_disk(reader->vm, disk, vmware_setting(reader, "bios.hddOrder"), device.bytes);
    place_by_sections(reader, item, disk);
    place_by_boot_sources(reader, item, disk);
}

// OVF 2 puts an element of XML Encryption into a File, or in the place of a section.
static bool is_encrypted(const xmlNode *node)
{
    return xml_node_find(node, "EncryptedData") != NULL;
}

static bool read_file(struct reader *reader, const char *id, struct source_disk *disk)
{
    const xmlNode *file = find_by(xml_node_child(reader->root, "References"), "File", "id", id);
    const char *href = xml_attribute(file, "href"), *packing = xml_attribute(file, "compression");
    if (*href == '\0') {
        text_fail(reader->why, CODE_SOURCE,
                  "the file '%.60s' of the disk '%.60s' is not in References", id, disk->label);
        return false;
    }
    source_set_file(disk, href);
    disk->is_compressed = *packing != '\0' && strcasecmp(packing, "identity") != 0;
    disk->is_chunked = *xml_attribute(file, "chunkSize") != '\0';
    disk->file_bytes = strtoull(xml_attribute(file, "size"), NULL, 10);
    if (strstr(href, "://") != NULL && strncasecmp(href, "file:", strlen("file:")) != 0)
        text_copy(disk->obstacle, sizeof(disk->obstacle), "it is a URL, which is not downloaded");
    if (is_encrypted(file))
        text_copy(disk->obstacle, sizeof(disk->obstacle),
                  "it is encrypted; export it without encryption");
    return true;
}

// The VM's own, or that of a vApp around it.
static const char *find_property(const struct reader *reader, const char *key)
{
    for (const xmlNode *owner = reader->system; owner != reader->root; owner = owner->parent) {
        XML_FOR_EACH (section, owner, NULL) {
            const xmlNode *property = find_by(section, "Property", "key", key);
            if (property != NULL)
                return xml_attribute(property, "value");
        }
    }
    return "";
}

// The capacity may be a property that is asked for at deployment: "${size}".
static bool read_capacity(const struct reader *reader, const xmlNode *element,
                          struct source_disk *disk)
{
    const char *capacity = xml_attribute(element, "capacity");
    uint64_t unit = 1;
    if (strncmp(capacity, "${", 2) == 0) {
        TEXT(key, SOURCE_NAME_BYTES);
        text_add(&key, "%.*s", (int)strcspn(capacity + 2, "}"), capacity + 2);
        capacity = find_property(reader, key.bytes);
    }
    return parse_unit(xml_attribute(element, "capacityAllocationUnits"), &unit, reader->why) &&
           source_parse_number("disk capacity", capacity, unit, DISK_BYTES_MAX, &disk->bytes,
                               reader->why);
}

static bool read_disk(struct reader *reader, const xmlNode *item)
{
    const char *resource = xml_child_text(item, "HostResource"), *slash = strrchr(resource, '/');
    const char *id = slash != NULL ? slash + 1 : resource;
    const xmlNode *element =
        find_by(find_section(reader->root, "DiskSection"), "Disk", "diskId", id);
    struct source_disk *disk = source_add_disk(reader->vm, reader->why);
    if (disk == NULL)
        return false;
    text_copy(disk->label, sizeof(disk->label), first_of(id, item_name(item)));
    place_disk(reader, item, disk);
    if (strstr(resource, "/file/") != NULL)
        return read_file(reader, id, disk);
    if (element == NULL) {
        text_fail(reader->why, CODE_SOURCE, "the disk '%.60s' is not in the DiskSection",
                  disk->label);
        return false;
    }
    const char *file = xml_attribute(element, "fileRef");
    if (!read_capacity(reader, element, disk) || (*file != '\0' && !read_file(reader, file, disk)))
        return false;
    if (*xml_attribute(element, "parentRef") != '\0')
        text_copy(disk->obstacle, sizeof(disk->obstacle),
                  "it holds only the changes to another disk of the package (parentRef)");
    else if (*file == '\0' && disk->bytes == 0)
        text_copy(disk->obstacle, sizeof(disk->obstacle), "it has neither a file nor a capacity");
    xml_list_unread(reader->vm, UNREAD_OVF, element, "DiskSection/Disk", disk->label);
    return true;
}

// --- other items ---------------------------------------------------------------------------------

static bool read_nic(struct reader *reader, const xmlNode *item)
{
    struct source_nic *nic = source_add_nic(reader->vm, reader->why);
    if (nic == NULL)
        return false;
    const char *connects = xml_child_text(item, "AutomaticAllocation");
    text_copy(nic->label, sizeof(nic->label), item_name(item));
    text_copy(nic->network, sizeof(nic->network), xml_child_text(item, "Connection"));
    text_copy(nic->model, sizeof(nic->model), xml_child_text(item, "ResourceSubType"));
    source_set_mac(reader->vm, nic,
                   first_of(xml_child_text(item, "Address"), xml_child_text(item, "MACAddress")));
    nic->is_nat = strcasecmp(nic->network, "nat") == 0;
    nic->is_disconnected = *connects != '\0' && !source_is_true(connects);
    return true;
}

static void omit_allocation(struct source_vm *vm, const xmlNode *item, const char *resource)
{
    if (strtoll(xml_child_text(item, "Reservation"), NULL, 10) > 0)
        source_omit(vm, "%s reservation", resource);
    if (strtoll(xml_child_text(item, "Limit"), NULL, 10) > 0)
        source_omit(vm, "%s limit", resource);
}

// Of "vmx-13", or the highest of a list of these; 0 if the descriptor is not for VMware.
static unsigned long vmware_version(const struct reader *reader)
{
    const char *at =
        xml_child_text(xml_node_child(reader->hardware, "System"), "VirtualSystemType");
    unsigned long highest = 0;
    while ((at = strcasestr(at, "vmx-")) != NULL) {
        at += strlen("vmx-");
        if (strtoul(at, NULL, 10) > highest)
            highest = strtoul(at, NULL, 10);
    }
    return highest;
}

static bool read_processors(struct reader *reader, const xmlNode *item)
{
    struct source_vm *vm = reader->vm;
    omit_allocation(vm, item, "CPU");
    const char *cores = xml_child_text(item, "CoresPerSocket");
    vm->cores = vmware_version(reader) >= VSPHERE_8_VERSION ? 0 : 1;
    if (!source_parse_count("number of vCPUs", xml_child_text(item, "VirtualQuantity"),
                            &vm->vcpu_count, reader->why) ||
        !source_parse_count("CoresPerSocket", cores, &vm->cores, reader->why))
        return false;
    if (*cores == '\0' || vm->cores == 0)
        vmware_assign_cores(vm, vmware_setting(reader, "cpuid.coresPerSocket.cookie"));
    return true;
}

static bool read_memory(struct reader *reader, const xmlNode *item)
{
    uint64_t unit = MIB;
    omit_allocation(reader->vm, item, "memory");
    return parse_unit(xml_child_text(item, "AllocationUnits"), &unit, reader->why) &&
           source_parse_number("memory size", xml_child_text(item, "VirtualQuantity"), unit,
                               SOURCE_MEMORY_BYTES_MAX, &reader->vm->memory_bytes, reader->why);
}

static void add_cdrom(struct source_vm *vm, const xmlNode *item)
{
    TEXT(label, SOURCE_NAME_BYTES);
    text_add(&label, "'%s'", item_name(item));
    source_add_cdrom(vm, label.bytes, "");
}

// `lunvm export` names devices that VMware lacks, and the order of disks on several controllers.
static void read_lunvm_device(struct source_vm *vm, const xmlNode *item)
{
    const xmlNode *device = xml_node_child(item, "Device");
    const char *model = xml_attribute(device, "model");
    uint64_t type = small_number(item, "ResourceType");
    if (*model != '\0' && type == TYPE_ETHERNET)
        text_copy(vm->nics[vm->nic_count - 1].model, sizeof(vm->nics->model), model);
    if (*model == '\0' || type != TYPE_DISK)
        return;
    struct source_disk *disk = &vm->disks[vm->disk_count - 1];
    disk->is_virtio = strcmp(model, "virtio") == 0;
    disk->order = strtoull(xml_attribute(device, "place"), NULL, 10);
    disk->controller = strcmp(model, "lsi") == 0       ? SOURCE_LSI_53C895A
                       : strcmp(model, "lsi-sas") == 0 ? SOURCE_LSI_SAS
                                                       : source_controller_of(model);
    text_copy(disk->bus, sizeof(disk->bus), model);
}

static bool read_item(struct reader *reader, const xmlNode *item)
{
    struct source_vm *vm = reader->vm;
    const char *subtype = xml_child_text(item, "ResourceSubType");
    switch (small_number(item, "ResourceType")) {
    case TYPE_PROCESSOR:
        return read_processors(reader, item);
    case TYPE_MEMORY:
        return read_memory(reader, item);
    case TYPE_ETHERNET:
        return read_nic(reader, item);
    case TYPE_DISK:
    case TYPE_LOGICAL_DISK:
        return read_disk(reader, item);
    case TYPE_IDE:
    case TYPE_SCSI:
    case TYPE_OTHER_STORAGE:
    case TYPE_GRAPHICS:
        xml_node_skip(xml_node_child(item, "AutomaticAllocation")); // they cannot be disconnected
        return true;
    case TYPE_CD:
    case TYPE_DVD:
        add_cdrom(vm, item);
        break;
    case TYPE_FLOPPY:
        source_omit(vm, "floppy drive '%s'", item_name(item));
        break;
    case TYPE_USB:
        source_omit(vm, "USB controllers and devices");
        break;
    default:
        if (strcasecmp(subtype, "vmware.vtpm") == 0)
            vm->has_tpm = true;
        else if (strcasecmp(subtype, "vmware.vmci") != 0)
            source_omit(vm, "device '%s'", item_name(item));
    }
    xml_node_skip(item);
    return true;
}

// An item may give a bound of a range, or belong to some deployment options only.
static bool is_in_effect(const struct reader *reader, const xmlNode *item)
{
    const char *list = xml_attribute(item, "configuration");
    if (xml_node_has(item, "bound", "min") || xml_node_has(item, "bound", "max"))
        return false;
    bool is_listed = *list == '\0';
    for (size_t length; !is_listed && *list != '\0'; list += length + strspn(list + length, " ")) {
        length = strcspn(list, " ");
        is_listed = length == strlen(reader->configuration) &&
                    strncmp(list, reader->configuration, length) == 0;
    }
    return is_listed;
}

// Some exporters give one InstanceID to two devices, and a disk must not be lost for that.
static bool is_same_device(const xmlNode *earlier, const xmlNode *later)
{
    static const char *const marks[] = {"ResourceType", "HostResource",    "Parent",
                                        "Address",      "AddressOnParent", "ElementName"};
    bool is_variant = *xml_attribute(earlier, "configuration") != '\0' ||
                      *xml_attribute(later, "configuration") != '\0';
    for (size_t i = 0; i < (is_variant ? 1 : sizeof(marks) / sizeof(marks[0])); i++) {
        const char *one = xml_child_text(earlier, marks[i]),
                   *other = xml_child_text(later, marks[i]);
        if (*one != '\0' && *other != '\0' && strcmp(one, other) != 0)
            return false;
    }
    return true;
}

// Items in effect that have one InstanceID describe one device, and the values of the later win.
static bool merge_items(const struct reader *reader)
{
    struct {
        const char *id;
        const xmlNode *item;
    } seen[ITEMS_MAX];
    size_t count = 0, item_count = 0;
    XML_FOR_EACH (item, reader->hardware, NULL) {
        const char *id = xml_child_text(item, "InstanceID");
        if (*id == '\0' || xml_node_is(item, "System") || !is_in_effect(reader, item))
            continue;
        if (item_count++ == ITEMS_MAX) {
            text_fail(reader->why, CODE_SOURCE, "it has more than %d devices", ITEMS_MAX);
            return false;
        }
        size_t at = 0;
        while (at < count && strcmp(seen[at].id, id) != 0)
            at++;
        if (at < count && is_same_device(seen[at].item, item)) {
            xml_move_to_front(item, seen[at].item);
            continue;
        }
        count += at == count;
        seen[at].id = id;
        seen[at].item = item;
    }
    return true;
}

// --- extensions ----------------------------------------------------------------------------------

static void read_vmware(const struct reader *reader)
{
    struct source_vm *vm = reader->vm;
    const char *firmware = vmware_setting(reader, "firmware");
    bool is_secure = source_is_true(vmware_setting(reader, "bootOptions.efiSecureBootEnabled")) ||
                     source_is_true(vmware_setting(reader, "uefi.secureBoot.enabled"));
    if (strcasestr(firmware, "efi") != NULL)
        vm->firmware = is_secure ? SOURCE_SECURE_BOOT : SOURCE_UEFI;
    else if (*firmware != '\0')
        vm->firmware = SOURCE_BIOS;
    if (is_secure && vm->firmware != SOURCE_SECURE_BOOT)
        source_omit(vm, "Secure Boot, because the source does not ask for UEFI");
    const char *uuid =
        first_of(vmware_setting(reader, "uuid"), vmware_setting(reader, "uuid.bios"));
    vmware_set_uuid(vm, uuid, vmware_version(reader),
                    vmware_setting(reader, "acpi.smbiosVersion2.7"));
    const xmlNode *first = xml_node_child(reader->system, "BootOrderSection");
    if (first != NULL)
        vmware_omit_setting(vm, "bios.bootOrder", xml_attribute(first, "type"), "");
    XML_FOR_EACH (section, reader->system, "BootOrderSection")
        xml_node_skip(section);
}

// Its NIC items lack the addresses. They are in the order of the enabled adapters.
static void read_virtualbox(const struct reader *reader)
{
    struct source_vm *vm = reader->vm;
    const xmlNode *machine = xml_node_child(reader->system, "Machine");
    const xmlNode *hardware = xml_node_child(machine, "Hardware");
    if (hardware == NULL)
        return;
    source_set_uuid(vm, first_of(xml_attribute(hardware, "uuid"), xml_attribute(machine, "uuid")));
    // It has SMBIOS 2.5, and stores the UUID as it is written unless this is set.
    vm->has_old_smbios = true;
    if (!xml_node_has(xml_node_find(hardware, "SmbiosUuidLittleEndian"), "enabled", "true"))
        source_swap_uuid(vm->uuid);
    bool is_uefi =
        strcasestr(xml_attribute(xml_node_child(hardware, "Firmware"), "type"), "efi") != NULL;
    vm->firmware = is_uefi ? SOURCE_UEFI : SOURCE_BIOS;
    vm->has_tpm = xml_node_has(xml_node_child(hardware, "TrustedPlatformModule"), "type", "v2_0");
    vm->cores = vm->vcpu_count;
    struct source_nic *nic = vm->nics;
    XML_FOR_EACH (adapter, xml_node_child(hardware, "Network"), "Adapter") {
        if (!xml_node_has(adapter, "enabled", "true"))
            xml_node_skip(adapter);
        if (xml_is_skipped(adapter) || nic == vm->nics + vm->nic_count)
            continue;
        source_set_mac(vm, nic, xml_attribute(adapter, "MACAddress"));
        if (xml_node_has(adapter, "type", "virtio"))
            text_copy(nic->model, sizeof(nic->model), "virtio");
        xml_list_unread(vm, UNREAD_OVF, adapter, "Adapter", nic->label);
        nic++;
    }
}

// --- the envelope --------------------------------------------------------------------------------

// Collections may be nested. libxml2 limits the depth.
static bool list_systems(struct reader *reader, const xmlNode *parent)
{
    struct source_vm *vm = reader->vm;
    XML_FOR_EACH (child, parent, NULL) {
        if (is_section(child, "VirtualSystemCollection") && !list_systems(reader, child))
            return false;
        if (!is_section(child, "VirtualSystem"))
            continue;
        if (vm->member_count == SOURCE_MEMBERS_MAX) {
            text_fail(reader->why, CODE_SOURCE, "it has more than %d VMs", SOURCE_MEMBERS_MAX);
            return false;
        }
        if (vm->member_count + 1 == vm->member || vm->member == 0)
            reader->system = child;
        struct source_member *member = &vm->members[vm->member_count++];
        text_copy(member->id, sizeof(member->id), xml_attribute(child, "id"));
        text_copy(member->name, sizeof(member->name),
                  first_of(xml_child_text(child, "Name"), member->id));
    }
    return true;
}

static bool find_system(struct reader *reader)
{
    reader->hardware = find_section(reader->system, "VirtualHardwareSection");
    if (is_encrypted(reader->hardware) || (reader->hardware == NULL && is_encrypted(reader->root)))
        text_fail(reader->why, CODE_SOURCE, "it is encrypted; export the VM without encryption");
    else if (reader->system == NULL || reader->hardware == NULL)
        text_fail(reader->why, CODE_SOURCE,
                  "it has no VirtualSystem with a VirtualHardwareSection");
    else
        return true;
    return false;
}

static void choose_configuration(struct reader *reader)
{
    const xmlNode *section = find_section(reader->root, "DeploymentOptionSection");
    reader->configuration = xml_attribute(xml_node_child(section, "Configuration"), "id");
    XML_FOR_EACH (option, section, "Configuration") {
        if (source_is_true(xml_attribute(option, "default")))
            reader->configuration = xml_attribute(option, "id");
    }
    if (xml_next(xml_node_child(section, "Configuration"), "Configuration") != NULL)
        source_omit(reader->vm, "deployment options other than '%s'", reader->configuration);
    xml_node_skip(section);
}

static void read_names(const struct reader *reader)
{
    struct source_vm *vm = reader->vm;
    const xmlNode *guest = find_section(reader->system, "OperatingSystemSection");
    text_copy(
        vm->name, sizeof(vm->name),
        first_of(xml_child_text(reader->system, "Name"), xml_attribute(reader->system, "id")));
    text_copy(
        vm->guest, sizeof(vm->guest),
        first_of(xml_attribute(guest, "osType"),
                 first_of(xml_child_text(guest, "OSType"), xml_child_text(guest, "Description"))));
    source_set_notes(
        vm, xml_child_text(find_section(reader->system, "AnnotationSection"), "Annotation"));
}

// --- what is not kept ----------------------------------------------------------------------------

static void omit_vmware_settings(struct source_vm *vm, const xmlNode *parent, const char *owner)
{
    XML_FOR_EACH (child, parent, NULL) {
        if (xml_is_skipped(child) || *xml_attribute(child, "key") == '\0')
            continue;
        vmware_omit_setting(vm, xml_attribute(child, "key"), xml_attribute(child, "value"), owner);
        xml_node_skip(child);
    }
}

static void omit_hardware(const struct reader *reader)
{
    omit_vmware_settings(reader->vm, reader->hardware, "");
    XML_FOR_EACH (item, reader->hardware, NULL) {
        if (!is_in_effect(reader, item))
            xml_node_skip(item);
        if (xml_is_skipped(item))
            continue;
        omit_vmware_settings(reader->vm, item, item_name(item));
        xml_list_unread(reader->vm, UNREAD_OVF, item, xml_name(item), item_name(item));
    }
}

static void omit_section(const struct reader *reader, const xmlNode *section)
{
    static const char *const names[] = {"DiskSection", "NetworkSection", "OperatingSystemSection",
                                        "ProductSection"};
    struct source_vm *vm = reader->vm;
    bool is_own = section->parent == reader->system;
    const char *name = xml_name(section);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        name = is_section(section, names[i]) ? names[i] : name;
    XML_FOR_EACH (property, section, "Property") {
        source_omit(vm, is_own
                            ? "OVF properties, with which the guest may expect to configure itself"
                            : "the vApp's OVF properties");
        xml_node_skip(property);
    }
    XML_FOR_EACH (disk, is_section(section, "DiskSection") ? section : NULL, "Disk") {
        if (!xml_is_skipped(disk) && vm->member_count == 1)
            source_omit(vm, "the disk %s, which no drive holds", xml_attribute(disk, "diskId"));
        xml_node_skip(disk);
    }
    if (!is_own && is_section(section, "StartupSection"))
        source_omit(vm, "the vApp's start order");
    else if (!is_own && is_section(section, "ResourceAllocationSection"))
        source_omit(vm, "the vApp's reservations and limits");
    else if (is_section(section, "VirtualHardwareSection") && section != reader->hardware)
        source_omit(vm, "each VirtualHardwareSection but the first");
    else if (!is_section(section, "VirtualSystem") &&
             !is_section(section, "VirtualSystemCollection"))
        xml_list_unread(vm, UNREAD_OVF, section, name, "");
    xml_node_skip(section);
}

// Of the VM, the vApps around it and the envelope, but not of other VMs.
static void omit_unread(const struct reader *reader)
{
    omit_hardware(reader);
    for (const xmlNode *at = reader->system; at != reader->root->parent; at = at->parent) {
        XML_FOR_EACH (section, at, NULL)
            omit_section(reader, section);
        xml_list_unread(reader->vm, UNREAD_OVF, at, "", "");
    }
}

bool xml_read_ovf(const xmlNode *root, struct source_vm *vm, struct text *why)
{
    struct reader reader = {.root = root, .vm = vm, .why = why};
    if (!list_systems(&reader, root))
        return false;
    if (vm->member == 0 && vm->member_count > 1)
        return true;
    if (!find_system(&reader))
        return false;
    choose_configuration(&reader);
    read_names(&reader);
    if (!merge_items(&reader))
        return false;
    XML_FOR_EACH (item, reader.hardware, NULL) {
        if (xml_node_child(item, "ResourceType") == NULL || !is_in_effect(&reader, item))
            continue;
        if (!read_item(&reader, item))
            return false;
        read_lunvm_device(vm, item);
    }
    if (find_section(reader.system, "BootDeviceSection") != NULL && !reader.boots_from_disk)
        source_omit(vm,
                    "the boot order of the BootDeviceSection: the VM boots from its first disk");
    xml_node_skip(find_section(reader.system, "BootDeviceSection"));
    vm->has_local_clock = xml_node_has(xml_node_child(reader.hardware, "Board"), "clock", "local");
    vm->has_hyperv = xml_node_has(xml_node_child(reader.hardware, "Board"), "hyperv", "true");
    if (vm->memory_bytes == 0)
        source_omit(vm, "the memory size, which the source does not give");
    read_vmware(&reader);
    read_virtualbox(&reader);
    omit_unread(&reader);
    return true;
}
