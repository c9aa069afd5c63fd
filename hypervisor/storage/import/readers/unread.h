// SPDX-License-Identifier: Apache-2.0
// Every setting of a source is kept or listed. The parsers record what a reader has looked at, and
// all the rest comes here. So a reader looks only at what it keeps or lists itself, and a setting
// that lunvm has never heard of is listed. harmless.def has the only exceptions.
#pragma once

#include "hypervisor/storage/import/readers/source_vm.h"

// VMware's keys are those of a .vmx file, and of Config and ExtraConfig in an OVF descriptor.
enum unread_format { UNREAD_VMWARE, UNREAD_OVF, UNREAD_LIBVIRT, UNREAD_HYPERV };

// Adds an omission unless the setting is harmless. `owner` names its device, or is empty. The value
// is not shown, because it may be a password.
void unread_list(struct source_vm *vm, enum unread_format format, const char *key,
                 const char *value, const char *owner);
