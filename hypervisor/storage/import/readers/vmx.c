// SPDX-License-Identifier: Apache-2.0
// The meaning of a .vmx file, as ESXi, Workstation and Fusion write it. VMware does not document
// the keys; tests/import/test-samples compares this reader with libvirt's.
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/storage/import/readers/vmware.h"
#include "hypervisor/storage/import/readers/vmx_file.h"

enum { MIB = 1 << 20, DEFAULT_MEMORY_MIB = 32, NUMBER_DIGITS_MAX = 3, NUMBERS = 1000 };

struct reader {
    struct vmx_file file;
    struct source_vm *vm;
    struct text *why;
};

static const char *get(const struct reader *reader, const char *prefix, const char *name)
{
    return vmx_file_get(&reader->file, prefix, name);
}

static bool is_on(const struct reader *reader, const char *prefix, const char *name)
{
    const char *value = get(reader, prefix, name);
    if (*value != '\0' && !source_is_true(value) && !source_is_false(value))
        source_omit(reader->vm, "the value '%.60s' of %s%s%s, which is taken for FALSE", value,
                    prefix != NULL ? prefix : "", prefix != NULL ? "." : "", name);
    return source_is_true(value);
}

static bool is_off(const struct reader *reader, const char *prefix, const char *name)
{
    return *get(reader, prefix, name) != '\0' && !is_on(reader, prefix, name);
}

// What follows PREFIX and a number in `string`; NULL if it does not begin so.
static const char *skip_numbered(const char *string, const char *prefix, unsigned *number)
{
    if (string == NULL || strncmp(string, prefix, strlen(prefix)) != 0)
        return NULL;
    string += strlen(prefix);
    size_t digits = strspn(string, "0123456789");
    *number = (unsigned)strtoul(string, NULL, 10);
    return digits > 0 && digits <= NUMBER_DIGITS_MAX ? string + digits : NULL;
}

// --- drives --------------------------------------------------------------------------------------

static bool add_drive(struct reader *reader, const char *device, const char *model, uint64_t order)
{
    struct source_vm *vm = reader->vm;
    const char *type = get(reader, device, "devicetype"), *file = get(reader, device, "filename");
    if (strcasestr(type, "cdrom") != NULL || source_has_ending(file, ".iso")) {
        source_add_cdrom(vm, device, source_has_ending(file, ".iso") ? file : "");
        vmx_file_skip_device(&reader->file, device);
        return true;
    }
    if (strcasestr(type, "passthru") != NULL && !source_has_ending(file, ".vmdk")) {
        source_omit(vm, "SCSI passthrough device %s", device);
        vmx_file_skip_device(&reader->file, device);
        return true;
    }
    struct source_disk *disk = source_add_disk(vm, reader->why);
    if (disk == NULL)
        return false;
    text_copy(disk->label, sizeof(disk->label), device);
    text_copy(disk->format, sizeof(disk->format), "vmdk");
    source_set_file(disk, file);
    disk->controller = source_controller_of(model);
    text_copy(disk->bus, sizeof(disk->bus), *model != '\0' ? model : "scsi");
    disk->order = VMWARE_BOOT_PLACES + order;
    vmware_place_disk(vm, disk, get(reader, "bios", "hddorder"), device);
    if (!source_has_ending(file, ".vmdk"))
        text_copy(disk->obstacle, sizeof(disk->obstacle), "it names no .vmdk file");
    return true;
}

// Of two bootable disks, the one on SCSI is more often the system disk.
static bool read_drive(struct reader *reader, const char *device)
{
    static const char *const buses[] = {"scsi", "sata", "ide", "nvme"};
    for (unsigned bus = 0; bus < sizeof(buses) / sizeof(buses[0]); bus++) {
        unsigned number = 0, unit = 0;
        const char *rest = skip_numbered(skip_numbered(device, buses[bus], &number), ":", &unit);
        if (rest == NULL || *rest != '\0' || !is_on(reader, device, "present"))
            continue;
        TEXT(controller, SOURCE_WORD_BYTES);
        text_add(&controller, "%s%u", buses[bus], number);
        const char *model = strcmp(buses[bus], "scsi") == 0
                                ? get(reader, controller.bytes, "virtualdev")
                                : buses[bus];
        if (!is_off(reader, controller.bytes, "present"))
            return add_drive(reader, device, model, (bus * NUMBERS + number) * NUMBERS + unit);
        source_omit(reader->vm, "%s, whose controller is not present", device);
        vmx_file_skip_device(&reader->file, device);
    }
    return true;
}

// --- NICs ----------------------------------------------------------------------------------------

static const char *first_of(const char *one, const char *other)
{
    return *one != '\0' ? one : other;
}

static const char *find_network(const struct reader *reader, const char *device)
{
    const char *type = get(reader, device, "connectiontype");
    const char *name = first_of(
        get(reader, device, "networkname"),
        first_of(get(reader, device, "dvs.portgroupid"), get(reader, device, "opaquenetwork.id")));
    if (strcasecmp(type, "custom") == 0)
        name = first_of(name, get(reader, device, "vnet"));
    return first_of(name, first_of(type, "bridged"));
}

static bool add_nic(struct reader *reader, const char *device)
{
    struct source_nic *nic = source_add_nic(reader->vm, reader->why);
    if (nic == NULL)
        return false;
    // A NIC keeps its old address of the other kind when its type is changed.
    const char *type = get(reader, device, "addresstype"), *fixed = get(reader, device, "address"),
               *generated = get(reader, device, "generatedaddress");
    bool is_static = *type == '\0' || strcasecmp(type, "static") == 0;
    text_copy(nic->label, sizeof(nic->label), device);
    text_copy(nic->network, sizeof(nic->network), find_network(reader, device));
    text_copy(nic->model, sizeof(nic->model), get(reader, device, "virtualdev"));
    source_set_mac(reader->vm, nic,
                   is_static ? first_of(fixed, generated) : first_of(generated, fixed));
    nic->is_nat = strcasecmp(get(reader, device, "connectiontype"), "nat") == 0;
    nic->is_disconnected = is_off(reader, device, "startconnected");
    return true;
}

static bool read_nics(struct reader *reader)
{
    for (unsigned number = 0; number < NUMBERS; number++) {
        TEXT(device, SOURCE_WORD_BYTES);
        text_add(&device, "ethernet%u", number);
        if (is_on(reader, device.bytes, "present") && !add_nic(reader, device.bytes))
            return false;
    }
    return true;
}

// --- everything else -----------------------------------------------------------------------------

// False if it is none of these.
static bool omit_device(struct source_vm *vm, const char *device)
{
    static const struct {
        const char *prefix, *phrase;
    } kinds[] = {
        {"floppy", "floppy drive"},        {"serial", "serial port"},
        {"parallel", "parallel port"},     {"pcipassthru", "PCI passthrough device"},
        {"sharedfolder", "shared folder"}, {"nvdimm", "persistent memory"},
    };
    unsigned number;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (skip_numbered(device, kinds[i].prefix, &number) != NULL) {
            source_omit(vm, "%s %s", kinds[i].phrase, device);
            return true;
        }
    }
    if (strncmp(device, "usb", strlen("usb")) == 0 || strcmp(device, "ehci") == 0)
        source_omit(vm, "USB controllers and devices");
    else if (strcmp(device, "sound") == 0)
        source_omit(vm, "sound device");
    else
        return false;
    return true;
}

static bool read_devices(struct reader *reader)
{
    static const char ending[] = ".present";
    for (size_t i = 0; i < reader->file.count; i++) {
        const struct vmx_entry *entry = &reader->file.entries[i];
        TEXT(device, SOURCE_WORD_BYTES);
        if (!source_has_ending(entry->key, ending))
            continue;
        text_add(&device, "%.*s", (int)(strlen(entry->key) - strlen(ending)), entry->key);
        // A misspelt value must not make a disk disappear.
        if (!source_is_true(entry->value) && !source_is_false(entry->value)) {
            text_fail(reader->why, CODE_SOURCE, "line %u: %.60s is '%.60s', not TRUE or FALSE",
                      entry->line, entry->key, entry->value);
            return false;
        }
        if (source_is_false(entry->value) || omit_device(reader->vm, device.bytes))
            vmx_file_skip_device(&reader->file, device.bytes);
        else if (!read_drive(reader, device.bytes))
            return false;
    }
    return read_nics(reader);
}

static void omit_settings(const struct reader *reader)
{
    vmware_omit_setting(reader->vm, "checkpoint.vmState", get(reader, "checkpoint", "vmstate"), "");
    for (size_t i = 0; i < reader->file.count; i++) {
        const struct vmx_entry *entry = &reader->file.entries[i];
        if (!entry->is_read)
            vmware_omit_setting(reader->vm, entry->spelling, entry->value, "");
    }
}

// vSphere writes some characters of a name as %XX.
static void copy_name(char name[SOURCE_NAME_BYTES], const char *value)
{
    struct text text;
    text_init(&text, name, SOURCE_NAME_BYTES);
    for (const char *at = value; *at != '\0'; at++) {
        bool is_escape =
            *at == '%' && at[1] >= '2' && at[1] <= '7' && isxdigit((unsigned char)at[2]);
        text_add(&text, "%c",
                 is_escape ? (char)strtoul((const char[]){at[1], at[2], '\0'}, NULL, 16) : *at);
        at += is_escape ? 2 : 0;
    }
}

static bool read_firmware(const struct reader *reader)
{
    const char *firmware = get(reader, NULL, "firmware");
    bool is_bios = *firmware == '\0' || strcasecmp(firmware, "bios") == 0;
    reader->vm->firmware = is_bios                                       ? SOURCE_BIOS
                           : is_on(reader, "uefi.secureboot", "enabled") ? SOURCE_SECURE_BOOT
                                                                         : SOURCE_UEFI;
    if (is_bios || strcasestr(firmware, "efi") != NULL)
        return true;
    text_fail(reader->why, CODE_SOURCE, "the firmware is '%.60s', not bios or efi", firmware);
    return false;
}

static bool check_kind(const struct reader *reader)
{
    if (*get(reader, "encryption", "data") != '\0' && *get(reader, NULL, "memsize") == '\0')
        text_fail(reader->why, CODE_SOURCE,
                  "the VM is encrypted; remove the encryption in VMware first");
    else if (*get(reader, "config", "version") == '\0' && *get(reader, NULL, "memsize") == '\0' &&
             *get(reader, "virtualhw", "version") == '\0')
        text_fail(reader->why, CODE_SOURCE,
                  "it is not a .vmx file: it has no config.version and no memSize");
    else if (strncasecmp(get(reader, NULL, "guestos"), "arm-", strlen("arm-")) == 0)
        text_fail(reader->why, CODE_SOURCE, "the guest is for Arm processors, not x86");
    else
        return true;
    return false;
}

// vSphere 8 chooses the topology at power-on unless the key is set, and records its choice.
static bool read_cores(const struct reader *reader)
{
    struct source_vm *vm = reader->vm;
    const char *cores = get(reader, "cpuid", "corespersocket");
    if (!source_parse_count("cpuid.coresPerSocket", cores, &vm->cores, reader->why))
        return false;
    if (*cores == '\0' || vm->cores == 0)
        vmware_assign_cores(vm, get(reader, "cpuid", "corespersocket.cookie"));
    return true;
}

static bool read_vm(struct reader *reader)
{
    struct source_vm *vm = reader->vm;
    struct text *why = reader->why;
    copy_name(vm->name, get(reader, NULL, "displayname"));
    text_copy(vm->guest, sizeof(vm->guest), get(reader, NULL, "guestos"));
    source_set_notes(vm, get(reader, NULL, "annotation"));
    text_copy(vm->encoding, sizeof(vm->encoding), get(reader, NULL, ".encoding"));
    vm->is_suspended = *get(reader, "checkpoint", "vmstate") != '\0';
    vm->is_shut_down = is_on(reader, NULL, "cleanshutdown");
    vm->has_tpm = is_on(reader, "vtpm", "present");
    vm->memory_bytes = (uint64_t)DEFAULT_MEMORY_MIB * MIB;
    vm->vcpu_count = vm->cores = 1;
    bool is_valid =
        check_kind(reader) && read_firmware(reader) &&
        source_parse_number("memSize", get(reader, NULL, "memsize"), MIB, SOURCE_MEMORY_BYTES_MAX,
                            &vm->memory_bytes, why) &&
        source_parse_count("numvcpus", get(reader, NULL, "numvcpus"), &vm->vcpu_count, why) &&
        read_cores(reader) && read_devices(reader);
    vmware_set_uuid(vm, get(reader, "uuid", "bios"),
                    strtoul(get(reader, "virtualhw", "version"), NULL, 10),
                    get(reader, "acpi", "smbiosversion2.7"));
    omit_settings(reader);
    return is_valid;
}

bool source_read_vmx(const char *bytes, size_t length, struct source_vm *vm, struct text *why)
{
    struct reader reader = {.vm = vm, .why = why};
    bool is_valid = vmx_file_parse(&reader.file, bytes, length, why) && read_vm(&reader);
    vmx_file_deinit(&reader.file);
    return is_valid;
}
