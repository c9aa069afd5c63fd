// SPDX-License-Identifier: Apache-2.0
// The disks that a VM owns, wherever they lie (rule 100): those of its description, and the unused
// ones that it has had. Snapshots, clones, backups, replication and moves follow this list.
//
// They are found from the VM's records (hypervisor/vm/vm_record.h) and its directory. A user may be
// able to write both. So an unused disk outside the directory counts only with an extended
// attribute that names the VM, and the same attribute keeps a disk that was handed to another VM
// from counting.
//
// What returns false has put one sentence into `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/host/paths.h"
#include "hypervisor/vm/vm_record.h"

enum vm_disk_place {
    VM_DISK_INSIDE,  // the VM's directory
    VM_DISK_OUTSIDE, // elsewhere on a volume
    VM_DISK_FOREIGN, // on other storage, or missing
};

struct vm_disk {
    char id[PERSISTENT_ID_BYTES];
    char path[PATH_MAX];
    char member[NAME_MAX + 1]; // "" for a disk inside
    int index;                 // in vm->disks; -1: it is unused
    enum vm_disk_place place;
    bool is_on_other_volume;
    bool is_seed; // of cloud-init
};

struct vm_disks {
    struct disk_records records; // with an entry for each disk
    struct vm_disk *each;        // the attached ones first, in their order
    size_t count;
    struct paths lent; // files of the directory that are disks of other VMs; relative
};

void vm_disks_deinit(struct vm_disks *disks);
#define VM_DISKS(name) __attribute__((cleanup(vm_disks_deinit))) struct vm_disks name = {.count = 0}

// Asks the other VMs only if the directory has a file that this one does not use.
bool vm_disks_read(const struct vm *vm, struct vm_disks *disks, struct text *why);
// Whether the VM's directory is all that it owns.
bool vm_disks_are_plain(const struct vm_disks *disks);
// The first attached disk that no snapshot can hold, or NULL.
const char *vm_disks_find_foreign(const struct vm *vm);
// The index of the attached cloud-init seed, or one of these. `vm` may be a new one, without a
// directory.
enum { VM_SEED_NONE = -1, VM_SEED_UNKNOWN = -2 };
int vm_disks_find_seed(const struct vm *vm, struct text *why);
// By ID, path or file name. NULL with a sentence in `why`.
const struct vm_disk *vm_disks_select(const struct vm_disks *disks, const char *wish,
                                      struct text *why);
// vm_select_disk, which also takes the ID.
int vm_disks_select_attached(const struct vm *vm, const char *wish, struct text *why);

// Before a lent file, which no VM has attached, is replaced, deleted or loses its path: moves it
// into its owner's directory. One whose owner was deleted stays.
bool vm_disks_return(const struct vm *vm, const char *lent, struct text *why);
// The same for all of the VM's lent files.
bool vm_disks_return_all(const struct vm *vm, struct text *why);

// --- with all disks inside -----------------------------------------------------------------------

// The disk's name then. It leads through no link.
void vm_disks_name_inside(const struct vm *vm, const struct vm_disk *disk, char name[PATH_MAX]);

// The VM's records as they read when each disk from outside lies in the directory, as its member.
// Returns the vm.json that belongs to them, which is the caller's.
struct json_object *vm_disks_gather(const struct vm *vm, struct vm_disks *disks,
                                    struct disk_records *gathered);
