// SPDX-License-Identifier: Apache-2.0
// The drives in a VM's description: the bus of each disk, the boot order, and the CD-ROM's medium.
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// For hypervisor/vm/vm_settings.h. The last bus of a list applies to all further disks.
bool vm_parse_disk_bus(struct hardware *hardware, const char *value, struct text *why);
void vm_format_disk_bus(const struct hardware *hardware, struct text *value);
bool vm_parse_physical_sector(struct hardware *hardware, const char *value, struct text *why);
void vm_format_physical_sector(const struct hardware *hardware, struct text *value);
bool vm_parse_boot_order(struct hardware *hardware, const char *value, struct text *why);
void vm_format_boot_order(const struct hardware *hardware, struct text *value);

// By enum hardware_bus; then another name of AHCI, and NULL.
extern const char *const vm_bus_names[HARDWARE_BUSES + 2];
// The `driver` of QMP's device_add for a disk on that bus.
const char *vm_bus_driver(enum hardware_bus bus);
// Of each CD-ROM drive: its member of vm.json, and its option, which is also its name in QMP.
extern const char *const vm_cdrom_members[MACHINE_CDROMS_MAX];
extern const char *const vm_cdrom_names[MACHINE_CDROMS_MAX];

// Whether the VM's engine has that bus, and all of the VM's buses and CD-ROM drives.
bool vm_check_disk_bus(const struct hardware *hardware, enum hardware_bus bus, struct text *why);
bool vm_check_drives(const struct machine_options *machine, struct text *why);

// For the disk `index` and all after it.
void vm_set_disk_bus(struct hardware *hardware, unsigned index, enum hardware_bus bus);
// The disks after it keep their buses.
void vm_remove_disk_bus(struct hardware *hardware, unsigned index);

// The pending buses are a list by index too. One is called when the disk `index` has been added
// with its bus, the other when it is removed.
void vm_pending_add_bus(struct vm *vm, unsigned index);
void vm_pending_remove_bus(struct vm *vm, unsigned index);
// When the disk `index` changes places with the next: each keeps its bus, and its pending one.
void vm_swap_disk_buses(struct vm *vm, unsigned index);

// Whether a drive can take this file.
bool vm_medium_check(const char *path, struct text *why);
// The same for the VM's own media, if it has any, with advice.
bool vm_medium_check_own(const struct vm *vm, struct text *why);
// Whether the drive's image certainly cannot be used: it is gone or damaged, or not on the VM's
// volume. `how` then gets a sentence.
bool vm_medium_is_lost(const struct vm *vm, unsigned drive, struct text *how);
// Checks the file `wish`, and gives its name for the description of a VM in `directory`. A file
// that is not on that volume is copied into the directory, unless an equal copy is there.
bool vm_medium_take_in(const char *directory, const char *wish, char name[PATH_MAX],
                       struct text *why);
// `name` is from vm_medium_take_in, or NULL for no medium. vm_save makes it last.
bool vm_medium_set(struct vm *vm, unsigned drive, const char *name, struct text *why);
// For machine_cdrom.medium.
uint64_t vm_medium_identify(const struct vm *vm, unsigned drive);

// The I/O shares of each disk: low, normal, high or a number.
bool vm_parse_disk_shares(struct hardware *hardware, const char *value, struct text *why);
void vm_format_disk_shares(const struct hardware *hardware, struct text *value);
