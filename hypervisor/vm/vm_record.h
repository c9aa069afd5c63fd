// SPDX-License-Identifier: Apache-2.0
// vm.json as a whole: the description, and the records of the disks (record/disk_records.h). Only
// the holder of the VM's lock writes it, which for a running VM is its supervisor.
//
// vm_save takes the records from the file that it replaces, so a description from any source keeps
// them. It converts a VM of an earlier release when its disks change, unless a host of 0.4.0
// remains.
//
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/record/disk_records.h"
#include "hypervisor/vm/vm.h"

// Those that are stored now: of the VM, or of its snapshot unless that is NULL.
bool vm_record_read(const struct vm *vm, const char *snapshot, struct disk_records *records,
                    struct text *why);
// The recorded number of the disk with this path; "": none, so the export's default applies.
bool vm_record_find_serial(const struct vm *vm, const char *disk, char serial[DISK_SERIAL_BYTES],
                           struct text *why);
// Gives each disk of `vm` an entry, with the serial number that its guest sees now.
void vm_record_complete(const struct vm *vm, struct disk_records *records);
// vm_describe as a file, with `records`, or with NULL those that `vm` was loaded with; the
// caller's.
struct json_object *vm_record_encode(const struct vm *vm, const struct disk_records *records);

// As vm_save, with records that the caller has read and changed. They are completed. With NULL the
// VM has the earlier layout, and keeps it.
bool vm_record_save(const struct vm *vm, struct disk_records *records, struct text *why);
// The next two leave the stored description as it is, and write only if a record changes.
// Stores what vm_record_complete adds, before the disks are exported.
bool vm_record_note_serials(const struct vm *vm, struct text *why);
// Before and after a change of the disks: forgets those that are gone, so that no new file with
// such a name is taken for one of them. It converts the VM, or fails with CODE_UPGRADE_PENDING.
bool vm_record_update(const struct vm *vm, struct text *why);
// Whether one of them has failed because the volume or a quota is full.
bool vm_record_lacks_space(const struct text *why);

// For vm_record.c: replaces vm.json in `folder`, which messages call `directory`.
bool vm_store(const struct vm *vm, int folder, const char *directory, struct json_object *json,
              struct text *why);
