// SPDX-License-Identifier: Apache-2.0
// The settings of VMware that both a .vmx file and an OVF descriptor may hold. A value is "" if the
// source does not have it.
#pragma once

#include "hypervisor/storage/import/readers/source_vm.h"

enum { VMWARE_BOOT_PLACES = 1024 }; // a disk's `order` is below this if the boot order names it

// Moves the disk `device`, such as "scsi0:1", to its place in the value of bios.hddOrder.
void vmware_place_disk(struct source_vm *vm, struct source_disk *disk, const char *order,
                       const char *device);
// For a VM without a set number of cores. vm->cores is 0 if ESXi is known to choose them, and
// `cookie` is the value of cpuid.coresPerSocket.cookie.
void vmware_assign_cores(struct source_vm *vm, const char *cookie);
// Once the firmware is known. `smbios` is the value of acpi.smbiosVersion2.7.
void vmware_set_uuid(struct source_vm *vm, const char *uuid, unsigned long hardware_version,
                     const char *smbios);
// As unread_list, but a well-known key is put into words, and is not listed with its default.
void vmware_omit_setting(struct source_vm *vm, const char *key, const char *value,
                         const char *owner);
