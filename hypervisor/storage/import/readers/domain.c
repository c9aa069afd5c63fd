// SPDX-License-Identifier: Apache-2.0
// A libvirt domain, as `virsh dumpxml` prints it (libvirt's docs/formatdomain.rst).
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/xml.h"

enum { LETTERS = 26, RANK_SHIFT = 32, BOOT_ORDER_MAX = 0xffff, VLAN_MAX = 4094 };

// libvirt counts "KB" in powers of 1000, and "K" and "KiB" in powers of 1024.
static bool parse_unit(const char *name, uint64_t *unit, struct text *why)
{
    static const char prefixes[] = "kmgt";
    const char *prefix = *name != '\0' ? strchr(prefixes, tolower((unsigned char)*name)) : prefixes;
    const char *rest = *name != '\0' ? name + 1 : name;
    *unit = 1;
    if (strcasecmp(name, "b") == 0 || strcasecmp(name, "byte") == 0 ||
        strcasecmp(name, "bytes") == 0)
        return true;
    bool is_decimal = strcasecmp(rest, "b") == 0;
    if (prefix == NULL || (*rest != '\0' && !is_decimal && strcasecmp(rest, "ib") != 0)) {
        text_fail(why, CODE_SOURCE, "unknown memory unit '%.60s' (example: MiB)", name);
        return false;
    }
    for (const char *at = prefixes; at <= prefix; at++)
        *unit *= is_decimal ? 1000 : 1024;
    return true;
}

static bool read_sizes(const xmlNode *root, struct source_vm *vm, struct text *why)
{
    const xmlNode *memory = xml_node_child(root, "memory"), *vcpu = xml_node_child(root, "vcpu");
    const xmlNode *topology = xml_node_child(xml_node_child(root, "cpu"), "topology");
    uint64_t unit;
    vm->vcpu_count = vm->cores = 1;
    if (*xml_text(memory) == '\0')
        source_omit(vm, "the memory size, which the source does not give");
    return parse_unit(xml_attribute(memory, "unit"), &unit, why) &&
           source_parse_number("memory", xml_text(memory), unit, SOURCE_MEMORY_BYTES_MAX,
                               &vm->memory_bytes, why) &&
           source_parse_count("vcpu", xml_text(vcpu), &vm->vcpu_count, why) &&
           source_parse_count("vcpu", xml_attribute(vcpu, "current"), &vm->vcpu_count, why) &&
           source_parse_count("cores", xml_attribute(topology, "cores"), &vm->cores, why) &&
           source_parse_count("threads", xml_attribute(topology, "threads"), &vm->threads, why);
}

// A loader that is able to do Secure Boot enforces it only with enrolled keys.
static void read_firmware(const xmlNode *os, struct source_vm *vm)
{
    const xmlNode *loader = xml_node_child(os, "loader");
    const char *template = xml_attribute(xml_node_child(os, "nvram"), "template");
    bool has_keys = strstr(template, ".ms.") != NULL || strstr(template, "secboot") != NULL;
    bool is_capable = xml_node_has(loader, "secure", "yes");
    XML_FOR_EACH (feature, xml_node_child(os, "firmware"), "feature") {
        if (xml_node_has(feature, "name", "enrolled-keys"))
            has_keys = xml_node_has(feature, "enabled", "yes");
        else if (xml_node_has(feature, "name", "secure-boot"))
            is_capable = xml_node_has(feature, "enabled", "yes");
    }
    bool is_uefi = xml_node_has(os, "firmware", "efi") || xml_node_has(loader, "type", "pflash") ||
                   strcasestr(xml_text(loader), "ovmf") != NULL;
    vm->firmware = !is_uefi ? SOURCE_BIOS : has_keys ? SOURCE_SECURE_BOOT : SOURCE_UEFI;
    if (!is_uefi && *xml_text(loader) != '\0')
        source_omit(vm, "the firmware %s", xml_text(loader));
    if (is_uefi)
        xml_node_skip(loader);
    if (is_uefi && is_capable && !has_keys)
        source_omit(vm, "Secure Boot, for which the domain shows no enrolled keys; see --uefi");
    if (xml_node_child(os, "kernel") != NULL)
        source_omit(vm, "direct boot of the kernel %s", xml_child_text(os, "kernel"));
}

// --- devices -------------------------------------------------------------------------------------

// libvirt sorts the disks of a bus by their target, and buses by their first appearance.
static uint64_t find_order(const xmlNode *element)
{
    const xmlNode *target = xml_node_child(element, "target");
    const char *name = xml_attribute(target, "dev"), *letters = strchr(name, 'd');
    uint64_t boot = strtoull(xml_attribute(xml_node_child(element, "boot"), "order"), NULL, 10);
    uint64_t rank = 1;
    uint32_t index = 0;
    if (boot > 0 && boot <= BOOT_ORDER_MAX)
        return boot;
    XML_FOR_EACH (other, element->parent, "disk") {
        if (xml_node_has(other, "device", "cdrom") || xml_node_has(other, "device", "floppy"))
            continue;
        if (xml_node_has(xml_node_child(other, "target"), "bus", xml_attribute(target, "bus")))
            break;
        rank++;
    }
    while (letters != NULL && islower((unsigned char)*++letters))
        index = index * LETTERS + (uint32_t)(*letters - 'a' + 1);
    return rank << RANK_SHIFT | index;
}

// "lsilogic" is QEMU's chip only in a domain of QEMU.
static enum source_controller find_controller(const xmlNode *element)
{
    const xmlNode *devices = element->parent, *domain = devices->parent;
    const char *bus = xml_attribute(xml_node_child(element, "target"), "bus");
    long index = strtol(xml_attribute(xml_node_child(element, "address"), "controller"), NULL, 10);
    if (strcmp(bus, "scsi") != 0)
        return source_controller_of(bus);
    XML_FOR_EACH (controller, devices, "controller") {
        if (!xml_node_has(controller, "type", "scsi") ||
            strtol(xml_attribute(controller, "index"), NULL, 10) != index)
            continue;
        bool is_of_qemu =
            xml_node_has(domain, "type", "kvm") || xml_node_has(domain, "type", "qemu");
        return is_of_qemu && xml_node_has(controller, "model", "lsilogic")
                   ? SOURCE_LSI_53C895A
                   : source_controller_of(xml_attribute(controller, "model"));
    }
    return SOURCE_OTHER;
}

static bool read_disk(const xmlNode *element, struct source_vm *vm, struct text *why)
{
    const xmlNode *source = xml_node_child(element, "source"),
                  *target = xml_node_child(element, "target");
    const char *name = xml_attribute(target, "dev"), *file = xml_attribute(source, "file");
    const char *format = xml_attribute(xml_node_child(element, "driver"), "type");
    if (xml_node_has(element, "device", "cdrom")) {
        if (xml_node_has(xml_node_child(element, "boot"), "order", "1"))
            source_omit(vm, "the boot order: the VM boots from its first disk");
        xml_node_skip(element);
        source_add_cdrom(vm, name, file);
        return true;
    }
    if (xml_node_has(element, "device", "floppy")) {
        xml_node_skip(element);
        source_omit(vm, "floppy drive %s%s%s", name, *file != '\0' ? " with " : "", file);
        return true;
    }
    struct source_disk *disk = source_add_disk(vm, why);
    if (disk == NULL)
        return false;
    text_copy(disk->label, sizeof(disk->label), name);
    text_copy(disk->format, sizeof(disk->format), strcmp(format, "vpc") == 0 ? "vhd" : format);
    source_set_file(disk, *file != '\0' ? file : xml_attribute(source, "volume"));
    text_copy(disk->bus, sizeof(disk->bus), xml_attribute(target, "bus"));
    disk->order = find_order(element);
    disk->controller = find_controller(element);
    disk->is_virtio = xml_node_has(target, "bus", "virtio") ||
                      (xml_node_has(target, "bus", "") && strncmp(name, "vd", 2) == 0);
    struct text obstacle;
    if (disk->file[0] == '\0') {
        text_init(&obstacle, disk->obstacle, sizeof(disk->obstacle));
        text_add(&obstacle, "it is not a file (type '%.40s')", xml_attribute(element, "type"));
        text_copy(disk->file, sizeof(disk->file), xml_attribute(source, "dev"));
    } else if (xml_node_find(element, "encryption") != NULL) {
        text_copy(disk->obstacle, sizeof(disk->obstacle), "it is encrypted");
    }
    static const char *const settings[] = {"readonly", "shareable", "transient", "iotune",
                                           "serial"};
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        if (xml_node_child(element, settings[i]) != NULL)
            source_omit(vm, "<%s> of the disk %s", settings[i], name);
        xml_node_skip(xml_node_child(element, settings[i]));
    }
    xml_list_unread(vm, UNREAD_LIBVIRT, element, "devices/disk", name);
    return true;
}

static bool read_nic(const xmlNode *element, struct source_vm *vm, struct text *why)
{
    static const char *const names[] = {"network", "bridge", "dev", "portgroupid"};
    const xmlNode *source = xml_node_child(element, "source");
    const xmlNode *tag = xml_node_child(xml_node_child(element, "vlan"), "tag");
    const char *network = "";
    uint64_t vlan = 0;
    struct text label;
    struct source_nic *nic = source_add_nic(vm, why);
    if (nic == NULL ||
        !source_parse_number("VLAN", xml_attribute(tag, "id"), 1, VLAN_MAX, &vlan, why))
        return false;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]) && *network == '\0'; i++)
        network = xml_attribute(source, names[i]);
    text_init(&label, nic->label, sizeof(nic->label));
    text_add(&label, "net%u", vm->nic_count - 1);
    text_copy(nic->network, sizeof(nic->network),
              *network != '\0' ? network : xml_attribute(element, "type"));
    text_copy(nic->model, sizeof(nic->model),
              xml_attribute(xml_node_child(element, "model"), "type"));
    source_set_mac(vm, nic, xml_attribute(xml_node_child(element, "mac"), "address"));
    nic->vlan = (uint16_t)vlan;
    nic->is_nat = xml_node_has(element, "type", "user");
    nic->is_disconnected = xml_node_has(xml_node_child(element, "link"), "state", "down");
    if (xml_next(tag, "tag") != NULL)
        source_omit(vm, "all VLANs of %s but the first", nic->label);
    xml_list_unread(vm, UNREAD_LIBVIRT, element, "devices/interface", nic->label);
    return true;
}

static bool is_among(const xmlNode *element, const char *const *names)
{
    while (*names != NULL && !xml_node_is(element, *names))
        names++;
    return *names != NULL;
}

static bool read_devices(const xmlNode *devices, struct source_vm *vm, struct text *why)
{
    // The new VM has its own of these, so only their settings are listed.
    static const char *const replaced[] = {"emulator", "controller", "console", "serial",
                                           "input",    "graphics",   "video",   "memballoon",
                                           "rng",      "audio",      NULL};
    XML_FOR_EACH (device, devices, NULL) {
        if (xml_node_is(device, "disk") && !read_disk(device, vm, why))
            return false;
        if (xml_node_is(device, "interface") && !read_nic(device, vm, why))
            return false;
        if (xml_node_is(device, "tpm")) {
            vm->has_tpm = true;
        } else if (!xml_is_skipped(device) && !is_among(device, replaced)) {
            source_omit(vm, "the device <%s>", xml_name(device));
            xml_node_skip(device);
        }
    }
    return true;
}

// --- the domain ----------------------------------------------------------------------------------

static void omit_settings(const xmlNode *root, struct source_vm *vm)
{
    static const char *const settings[] = {
        "cputune", "numatune",  "memtune",     "memoryBacking",  "blkiotune", "genid",
        "sysinfo", "maxMemory", "commandline", "launchSecurity", NULL};
    XML_FOR_EACH (child, root, NULL) {
        if (is_among(child, settings)) {
            source_omit(vm, "the settings in <%s>", xml_name(child));
            xml_node_skip(child);
        }
    }
    const xmlNode *vcpu = xml_node_child(root, "vcpu"),
                  *current = xml_node_child(root, "currentMemory");
    if (strtoul(xml_text(vcpu), NULL, 10) > vm->vcpu_count)
        source_omit(vm, "CPU hot-add, up to %s vCPUs", xml_text(vcpu));
    if (current != NULL &&
        (strcmp(xml_text(current), xml_child_text(root, "memory")) != 0 ||
         !xml_node_has(current, "unit", xml_attribute(xml_node_child(root, "memory"), "unit"))))
        source_omit(vm, "<currentMemory>: the VM gets all of <memory>");
    xml_node_skip(current);
    if (xml_node_child(xml_node_child(root, "cpu"), "model") != NULL)
        source_omit(vm, "the CPU model %s", xml_child_text(xml_node_child(root, "cpu"), "model"));
}

bool xml_read_domain(const xmlNode *root, struct source_vm *vm, struct text *why)
{
    const xmlNode *os = xml_node_child(root, "os"), *type = xml_node_child(os, "type");
    const char *arch = xml_attribute(type, "arch");
    if (*arch != '\0' && strcasecmp(arch, "x86_64") != 0 && strcasecmp(arch, "i686") != 0) {
        text_fail(why, CODE_SOURCE, "the guest is for %.40s processors, not x86", arch);
        return false;
    }
    if (*xml_text(type) != '\0' && strcasecmp(xml_text(type), "hvm") != 0) {
        text_fail(why, CODE_SOURCE,
                  "it is a container or a paravirtualized guest (OS type '%.40s', not hvm)",
                  xml_text(type));
        return false;
    }
    text_copy(vm->name, sizeof(vm->name), xml_child_text(root, "name"));
    source_set_notes(vm, xml_child_text(root, "description"));
    text_copy(vm->guest, sizeof(vm->guest),
              xml_attribute(xml_node_find(xml_node_child(root, "metadata"), "os"), "id"));
    source_set_uuid(vm, xml_child_text(root, "uuid"));
    source_set_uuid(vm, xml_child_text(root, "hwuuid"));
    vm->has_local_clock = xml_node_has(xml_node_child(root, "clock"), "offset", "localtime");
    vm->has_hyperv = xml_node_child(xml_node_child(root, "features"), "hyperv") != NULL;
    vm->names_boot_disk = true; // without <boot>, libvirt boots the first disk too
    read_firmware(os, vm);
    if (!read_sizes(root, vm, why) || !read_devices(xml_node_child(root, "devices"), vm, why))
        return false;
    omit_settings(root, vm);
    xml_list_unread(vm, UNREAD_LIBVIRT, root, "", "");
    return true;
}
