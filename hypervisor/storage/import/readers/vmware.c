// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/readers/vmware.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/import/readers/unread.h"

// The xCAT project has measured SMBIOS 2.7 from this version on, and with UEFI in all versions.
enum { NEW_SMBIOS_VERSION = 12 };

void vmware_place_disk(struct source_vm *vm, struct source_disk *disk, const char *order,
                       const char *device)
{
    for (uint64_t place = 0; *order != '\0' && place < VMWARE_BOOT_PLACES; place++) {
        size_t length = strcspn(order, ", ");
        if (length == strlen(device) && strncasecmp(order, device, length) == 0) {
            disk->order = place;
            vm->names_boot_disk = true;
            return;
        }
        order += length + strspn(order + length, ", ");
    }
}

// The cookie is out of date if the vCPUs were changed since the last start.
void vmware_assign_cores(struct source_vm *vm, const char *cookie)
{
    unsigned long cores = strtoul(cookie, NULL, 10);
    if (cores > 0 && cores <= vm->vcpu_count && vm->vcpu_count % cores == 0)
        vm->cores = (uint32_t)cores;
    else if (cores > 0 || vm->cores == 0)
        vm->cores = vm->vcpu_count;
}

// VMware puts the bytes into SMBIOS in the order in which it displays them.
void vmware_set_uuid(struct source_vm *vm, const char *uuid, unsigned long hardware_version,
                     const char *smbios)
{
    source_set_uuid(vm, uuid);
    source_swap_uuid(vm->uuid);
    vm->has_old_smbios = *smbios != '\0'
                             ? !source_is_true(smbios)
                             : hardware_version < NEW_SMBIOS_VERSION && vm->firmware < SOURCE_UEFI;
    if (!memory_is_zero(vm->uuid, sizeof(vm->uuid)))
        source_omit(vm, "the SMBIOS manufacturer and serial numbers");
}

static bool is_default(const char *value)
{
    static const char *const defaults[] = {"",     "0",         "-1",         "false",
                                           "off",  "normal",    "all",        "unlimited",
                                           "none", "noSharing", "sharingNone"};
    for (size_t i = 0; i < sizeof(defaults) / sizeof(defaults[0]); i++) {
        if (strcasecmp(value, defaults[i]) == 0)
            return true;
    }
    return false;
}

static bool begins_with(const char *string, const char *beginning)
{
    return strncasecmp(string, beginning, strlen(beginning)) == 0;
}

// The drive or controller in "scsi0:1.mode" or "sched.scsi0:1.shares".
static void find_device(const char *key, struct text *device)
{
    key += begins_with(key, "sched.") ? strlen("sched.") : 0;
    text_add(device, "%.*s", (int)strcspn(key, "."), key);
}

static bool omit_of_drive(struct source_vm *vm, const char *key, const char *value,
                          const char *owner)
{
    static const struct {
        const char *key, *value, *before, *after;
    } settings[] = {
        {"*sharedBus", "*", "the bus sharing of", ": this VM gets its own copy of each disk on it"},
        {"*:*.sharing", "*", "the sharing of", " with other VMs: this VM gets its own copy"},
        {"backing.sharing", "*", "the sharing of", " with other VMs: this VM gets its own copy"},
        {"*mode", "*nonpersistent", "the nonpersistent mode of",
         ": the guest's changes will be kept"},
        {"*mode", "independent*", "the independent mode of", ": snapshots will include it"},
        {"sched.*:*.shares", "*", "the I/O shares or limit of", ""},
        {"sched.*:*.throughputCap", "*", "the I/O shares or limit of", ""},
    };
    TEXT(device, SOURCE_WORD_BYTES);
    find_device(key, &device);
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        if (fnmatch(settings[i].key, key, FNM_CASEFOLD) != 0 ||
            fnmatch(settings[i].value, value, FNM_CASEFOLD) != 0)
            continue;
        if (!is_default(value))
            source_omit(vm, "%s %s%s", settings[i].before, *owner != '\0' ? owner : device.bytes,
                        settings[i].after);
        return true;
    }
    return false;
}

static bool omit_of_vm(struct source_vm *vm, const char *key, const char *value)
{
    static const struct {
        const char *pattern, *phrase;
    } settings[] = {
        {"checkpoint.vmState", "the suspended state: the guest boots as after a power failure"},
        {"sched.mem.min", "memory reservation"},
        {"sched.mem.minSize", "memory reservation"},
        {"sched.mem.max", "memory limit"},
        {"sched.mem.shares", "memory shares"},
        {"sched.cpu.min", "CPU reservation"},
        {"sched.cpu.max", "CPU limit"},
        {"sched.cpu.shares", "CPU shares"},
        {"sched.cpu.affinity", "CPU affinity"},
        {"sched.cpu.latencySensitivity", "latency sensitivity"},
        {"vhv.enable", "nested virtualization"},
        {"nestedHVEnabled", "nested virtualization"},
        {"vvtd.enable", "the virtual IOMMU"},
        {"flags.vvtdEnabled", "the virtual IOMMU"},
        {"windows.vbs.enabled", "virtualization-based security"},
        {"flags.vbsEnabled", "virtualization-based security"},
        {"vpmc.enable", "performance counters"},
        {"cpuid.[0-9]*.e[abcd]x*", "CPUID masks"},
        {"vcpu.hotadd", "CPU hot-add"},
        {"cpuHotAddEnabled", "CPU hot-add"},
        {"mem.hotadd", "memory hot-add"},
        {"memoryHotAddEnabled", "memory hot-add"},
        {"mks.enable3d", "3D graphics"},
        {"enable3DSupport", "3D graphics"},
        {"encryption.keySafe", "the encryption of the VM's files"},
        {"RemoteDisplay.vnc.*", "VNC settings"},
        {"vm.genid", "VM generation ID"},
        {"disk.enableUUID", "the serial numbers of the disks"},
        {"smbios.reflectHost", "the host's SMBIOS data"},
        {"guestinfo.*data",
         "the guestinfo data, with which the guest may expect to configure itself"},
    };
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        if (fnmatch(settings[i].pattern, key, FNM_CASEFOLD) != 0 ||
            begins_with(key, "guestinfo.detailed"))
            continue;
        if (!is_default(value))
            source_omit(vm, "%s", settings[i].phrase);
        return true;
    }
    return false;
}

void vmware_omit_setting(struct source_vm *vm, const char *key, const char *value,
                         const char *owner)
{
    if (strcasecmp(key, "bios.bootOrder") == 0) {
        if (*value != '\0' && !begins_with(value, "hdd") && !begins_with(value, "disk"))
            source_omit(vm, "the boot order: the VM boots from its first disk");
    } else if (!omit_of_vm(vm, key, value) && !omit_of_drive(vm, key, value, owner)) {
        unread_list(vm, UNREAD_VMWARE, key, value, owner);
    }
}
