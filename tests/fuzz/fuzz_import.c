// SPDX-License-Identifier: Apache-2.0
// The descriptions that lunvm import reads. An input that begins with '<' is XML, and any other a
// .vmx file. A refusal has a reason, and an accepted VM has clean strings and sorted disks.
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "tests/fuzz/fuzz.h"

enum { MARK_REFUSED, MARK_VMX_DEVICES, MARK_XML_DEVICES, MARK_OMISSION, MARK_SECURE_BOOT };
static const char *const marks[] = {
    "a refusal",
    "a .vmx with a disk and a NIC",
    "XML with a disk and a NIC",
    "an omission",
    "Secure Boot",
    NULL,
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

static uint64_t run(const uint8_t *bytes, size_t length)
{
    CLEANUP_FREE struct source_vm *vm = memory_new(sizeof(*vm));
    TEXT(why, 1024);
    bool is_xml = length > 0 && bytes[0] == '<';
    bool is_read =
        (is_xml ? source_read_xml : source_read_vmx)((const char *)bytes, length, vm, &why);
    CHECK(is_read == (why.length == 0));
    if (!is_read)
        return 1u << MARK_REFUSED;
    source_vm_normalize(vm);
    check_vm(vm);
    bool has_devices = vm->disk_count > 0 && vm->nic_count > 0;
    return (has_devices ? 1u << (is_xml ? MARK_XML_DEVICES : MARK_VMX_DEVICES) : 0) |
           (vm->omission_count > 0 ? 1u << MARK_OMISSION : 0) |
           (vm->firmware == SOURCE_SECURE_BOOT ? 1u << MARK_SECURE_BOOT : 0);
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
        "",
    };
    memcpy(bytes, descriptions[number], strlen(descriptions[number]));
    return strlen(descriptions[number]);
}

const struct fuzz_target fuzz_target = {"import", run, seed, marks};
