// SPDX-License-Identifier: Apache-2.0
// The descriptions that lunvm import reads. An input that begins with '<' is XML, one that begins
// with byte 1 the tables of a .vmcx file, and any other a .vmx file. A refusal has a reason, and an
// accepted VM has clean strings and sorted disks.
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/storage/import/readers/vm_list.h"
#include "hypervisor/storage/import/readers/vmcx.h"
#include "tests/fuzz/fuzz.h"

enum {
    MARK_REFUSED,
    MARK_VMX_DEVICES,
    MARK_XML_DEVICES,
    MARK_OMISSION,
    MARK_SECURE_BOOT,
    MARK_VMCX,
    MARK_VAPP
};
enum { VMCX_INPUT = 1, TABLE_AT = 64 };
static const char *const marks[] = {
    "a refusal",   "a .vmx with a disk and a NIC", "XML with a disk and a NIC", "an omission",
    "Secure Boot", "a .vmcx with a name",          "the second VM of a vApp",   NULL,
};

static void check_string(const char *string)
{
    CHECK(charset_is_utf8(string, strlen(string)) && strpbrk(string, "\n\r\x1b") == NULL);
}

static void check_vm(const struct source_vm *vm)
{
    check_string(vm->name);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        check_string(vm->disks[i].file);
        CHECK(i == 0 || vm->disks[i - 1].order <= vm->disks[i].order);
    }
    for (unsigned i = 0; i < vm->nic_count; i++) {
        check_string(vm->nics[i].network);
        CHECK((vm->nics[i].mac[0] & 1) == 0);
    }
    for (unsigned i = 0; i < vm->omission_count; i++)
        check_string(vm->omissions[i]);
}

// The input follows the headers, which would not fit into it.
static bool read_vmcx(const uint8_t *bytes, size_t length, struct source_vm *vm, struct text *why)
{
    const struct vmcx_header_disk header = {.magic = le32_make(VMCX_MAGIC),
                                            .version = le32_make(VMCX_VERSION),
                                            .log_offset = le64_make(VMCX_SECOND_HEADER_AT)};
    const struct vmcx_log_disk log = {.magic = le32_make(VMCX_LOG_MAGIC)};
    CLEANUP_FREE char *file = memory_new(VMCX_OBJECTS_AT + length);
    memcpy(file, &header, sizeof(header));
    memcpy(file + VMCX_SECOND_HEADER_AT, &log, sizeof(log));
    memcpy(file + VMCX_OBJECTS_AT, bytes, length);
    return vmcx_read_unverified(file, VMCX_OBJECTS_AT + length, vm, why);
}

// Any input is also tried as a list of VMs.
static void read_list(const uint8_t *bytes, size_t length)
{
    struct vm_list list = {0};
    TEXT(why, 1024);
    bool is_read = vm_list_parse(&list, (const char *)bytes, length, &why);
    CHECK(is_read == (why.length == 0));
    for (size_t i = 0; i < list.count && is_read; i++)
        CHECK(list.entries[i].words.count > 0 && *list.entries[i].words.each[0] != '\0');
    vm_list_deinit(&list);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    CLEANUP_FREE struct source_vm *vm = memory_new(sizeof(*vm));
    TEXT(why, 1024);
    read_list(bytes, length);
    bool is_xml = length > 0 && bytes[0] == '<';
    bool is_vmcx = length > 0 && bytes[0] == VMCX_INPUT;
    bool is_read = is_vmcx ? read_vmcx(bytes + 1, length - 1, vm, &why)
                           : (is_xml ? source_read_xml : source_read_vmx)((const char *)bytes,
                                                                          length, vm, &why);
    if (is_read && vm->member_count > 1) {
        memset(vm, 0, sizeof(*vm));
        vm->member = 2;
        is_read = source_read_xml((const char *)bytes, length, vm, &why);
    }
    CHECK(is_read == (why.length == 0));
    if (!is_read)
        return 1u << MARK_REFUSED;
    source_vm_normalize(vm);
    check_vm(vm);
    bool has_devices = vm->disk_count > 0 && vm->nic_count > 0;
    return (has_devices ? 1u << (is_xml ? MARK_XML_DEVICES : MARK_VMX_DEVICES) : 0) |
           (is_vmcx && vm->name[0] != '\0' ? 1u << MARK_VMCX : 0) |
           (vm->member > 0 ? 1u << MARK_VAPP : 0) |
           (vm->omission_count > 0 ? 1u << MARK_OMISSION : 0) |
           (vm->firmware == SOURCE_SECURE_BOOT ? 1u << MARK_SECURE_BOOT : 0);
}

static size_t seed_vmcx(uint8_t *bytes)
{
    enum { ENTRY_BYTES = 64 };
    static const struct {
        int parent;
        enum vmcx_type type;
        char name[16], value[12];
    } entries[] = {
        {-1, VMCX_NODE, "configuration", ""},
        {0, VMCX_NODE, "properties", ""},
        {1, VMCX_STRING, "name", "\4\0\0\0v\0m"},
        {0, VMCX_NODE, "settings", ""},
        {3, VMCX_NODE, "memory", ""},
        {4, VMCX_NODE, "bank", ""},
        {5, VMCX_SIGNED, "size", "\100"},
        {5, VMCX_FLAG, "dynamic", "\1"},
    };
    const struct vmcx_keys_disk keys = {.magic = le16_make(VMCX_KEYS_MAGIC), .index = le16_make(1)};
    size_t count = sizeof(entries) / sizeof(entries[0]),
           length = sizeof(keys) + count * ENTRY_BYTES;
    const struct vmcx_objects_disk objects = {le32_make(VMCX_OBJECTS_MAGIC), le32_make(1)};
    const struct vmcx_object_disk object = {.type = VMCX_KEY_TABLE,
                                            .offset = le64_make(VMCX_OBJECTS_AT + TABLE_AT),
                                            .bytes = le32_make((uint32_t)length),
                                            .flags = 1};
    memset(bytes, 0, 1 + TABLE_AT + length);
    *bytes++ = VMCX_INPUT;
    memcpy(mempcpy(bytes, &objects, sizeof(objects)), &object, sizeof(object));
    memcpy(bytes + TABLE_AT, &keys, sizeof(keys));
    for (size_t i = 0; i < count; i++) {
        const struct vmcx_entry_disk entry = {
            .type = entries[i].type,
            .bytes = le32_make(ENTRY_BYTES),
            .parent_table = le16_make(i > 0),
            .parent_offset =
                le32_make((uint32_t)((int)sizeof(keys) + entries[i].parent * ENTRY_BYTES)),
            .name_bytes = sizeof(entries[i].name)};
        void *at =
            mempcpy(bytes + TABLE_AT + sizeof(keys) + i * ENTRY_BYTES, &entry, sizeof(entry));
        memcpy(mempcpy(at, entries[i].name, entry.name_bytes), entries[i].value,
               sizeof(entries[i].value));
    }
    return 1 + TABLE_AT + length;
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    static const char *const descriptions[] = {
        ".encoding = \"windows-1252\"\nmemSize = \"64\"\ndisplayName = \"a%2f|22\xe4\"\n"
        "firmware = efi\nuefi.secureBoot.enabled = TRUE\nuuid.bios = \"56 4d\"\n"
        "scsi0:1.present = TRUE\nscsi0:1.fileName = a.vmdk\nide1:0.present = TRUE\n"
        "ide1:0.deviceType = cdrom-raw\nethernet0.present = TRUE\n"
        "ethernet0.address = 00:50:56:01:02:03\n",

        "<Envelope><References><File id='f' href='a.vmdk' chunkSize='1'/></References>"
        "<DiskSection><Disk diskId='d' fileRef='f' capacity='${s}' "
        "capacityAllocationUnits='byte * 2^30'/></DiskSection><DeploymentOptionSection>"
        "<Configuration id='c'/></DeploymentOptionSection><VirtualSystem><ProductSection>"
        "<Property key='s' value='1'/></ProductSection><VirtualHardwareSection>"
        "<Item configuration='b c'><r:ResourceType>4</r:ResourceType>"
        "<VirtualQuantity>64</VirtualQuantity></Item><Item><ResourceType>17</ResourceType>"
        "<Parent>1</Parent><HostResource>/disk/d</HostResource></Item>"
        "<Item><ResourceType>10</ResourceType></Item><Config key='firmware' value='efi'/>"
        "</VirtualHardwareSection><Machine><Hardware><Network><Adapter enabled='true' "
        "MACAddress='080027000001'/></Network></Hardware></Machine></VirtualSystem></Envelope>",

        "<domain><memory unit='MB'>99</memory><vcpu current='1'>2</vcpu><devices><disk>"
        "<source file='a'/><target dev='vdab' bus='virtio'/></disk><disk><boot order='1'/></disk>"
        "<interface><vlan><tag id='5'/></vlan></interface><sound/></devices></domain>",

        "<configuration><properties/><settings><memory><bank><size>1</size></bank></memory>"
        "</settings><a><controller0><drive0><pathname>C:\\a.vhd</pathname></drive0></controller0>"
        "</a><b><AltSwitchName>x</AltSwitchName></b></configuration>",

        "<?xml version='1.0' encoding='Shift_JIS'?><!DOCTYPE a [<!ENTITY e 'x'>]><domain/>",

        "<Envelope><VirtualSystemCollection><StartupSection/><VirtualSystem id='a'/>"
        "<VirtualSystemCollection><VirtualSystem id='b'><VirtualHardwareSection><System>"
        "<VirtualSystemType>vmx-20</VirtualSystemType></System><Item><ResourceType>3</ResourceType>"
        "</Item></VirtualHardwareSection><BootOrderSection instanceId='1' type='net'/>"
        "</VirtualSystem></VirtualSystemCollection></VirtualSystemCollection></Envelope>",
    };
    size_t count = sizeof(descriptions) / sizeof(descriptions[0]);
    if (number >= count)
        return number == count ? seed_vmcx(bytes) : 0;
    memcpy(bytes, descriptions[number], strlen(descriptions[number]));
    return strlen(descriptions[number]);
}

const struct fuzz_target fuzz_target = {"import", run, seed, marks};
