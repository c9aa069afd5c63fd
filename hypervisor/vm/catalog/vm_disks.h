// SPDX-License-Identifier: Apache-2.0
// The disks that a VM owns, wherever they lie (rule 100): those of its description, and the unused
// ones that it has had. Snapshots, clones, backups, replication and moves follow this list.
//
//   DIRECTORY/disks.json   {"version": 1, "vm": ID, "salt", "disks": [{"id", "file", "member"}]}
//
// The entry of a cloud-init seed has "role": "cloud-init". Release 0.4.0 ignores it, and drops it
// when it writes the list.
//
// "file" is as in vm.json; "member" is the name that a disk from outside has in a snapshot. During
// a move, the entry of the source has "left": its ID if it stays behind. A disk that the file lacks
// has an ID that follows from the VM's, its name and the optional "salt", so VMs of earlier
// releases need no step. Each change of the file renews the salt. A user may be able to write the
// file. So an unused disk outside the directory counts only with an extended attribute that names
// the VM, and the same attribute keeps a disk that was handed to another VM from counting here.
//
// What returns false has put one sentence into `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/host/paths.h"
#include "fs/protocol/persistent_id.h"

struct json_object;
struct text;
struct vm;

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
    char vm_id[PERSISTENT_ID_BYTES]; // "" if the daemon is too old to tell it
    struct vm_disk *each;            // the attached ones first, in their order
    size_t count;
    struct paths lent; // files of the directory that are disks of other VMs; relative
    // The stored list lacks an ID, or is a snapshot's that says where disks lay.
    bool is_list_stale;
};

void vm_disks_deinit(struct vm_disks *disks);
#define VM_DISKS(name) __attribute__((cleanup(vm_disks_deinit))) struct vm_disks name = {.count = 0}

// Asks the other VMs only if the directory has a file that this one does not use.
bool vm_disks_read(const struct vm *vm, struct vm_disks *disks, struct text *why);
// Only the attached ones, which takes no lock of a disk inside.
bool vm_disks_read_attached(const struct vm *vm, struct vm_disks *disks, struct text *why);
// Whether the VM's directory is all that it owns.
bool vm_disks_are_plain(const struct vm_disks *disks);
// The first attached disk that no snapshot can hold, or NULL.
const char *vm_disks_find_foreign(const struct vm *vm);
// The index of the attached cloud-init seed, or one of these. `vm` may be a new one, without a
// directory.
enum { VM_SEED_NONE = -1, VM_SEED_UNKNOWN = -2 };
#define VM_SEED_DISK "lunvm-seed.raw" // the name with which it is made
int vm_disks_find_seed(const struct vm *vm, struct text *why);
// By ID, path or file name. NULL with a sentence in `why`.
const struct vm_disk *vm_disks_select(const struct vm_disks *disks, const char *wish,
                                      struct text *why);
// vm_select_disk, which also takes the ID.
int vm_disks_select_attached(const struct vm *vm, const char *wish, struct text *why);

// --- changes -------------------------------------------------------------------------------------

struct vm_disks_change {
    // The list was recorded before the description changed, so the disks that it lacks are new.
    bool has_new;
    // Disks are going to be made. If the command is killed before it lists them, they must not get
    // the IDs of deleted disks that have had their names.
    bool expects_new;
    bool detaches;               // some disks are going to become unused
    const char *source, *target; // the disk `source` is going to be moved to `target`
    const char *released;        // this unused disk is the VM's no more
    // By path, the IDs that these disks have, also those that are yet to come. Another disk that
    // had one of them gets a new one.
    struct json_object *ids;
    // NULL, or `ids` is ignored unless the VM still has a disk with this path.
    const char *ids_depend_on;
};
// Stores the list, with the description that is on the volume now.
bool vm_disks_record(const char *directory, const struct vm_disks_change *change, struct text *why);

// Reads the list of a snapshot, or with NULL the VM's own, from `file`, which is -errno if it could
// not be opened. One that is missing gives NULL.
// Damage or an I/O error fails, because the disks would then get the IDs of others.
bool vm_disks_parse_list(const struct vm *vm, const char *snapshot, int file,
                         struct json_object **list, struct text *why);
// The ID that the disk `name` has in a snapshot whose list is `list`, which may be NULL. False if
// the list lacks it.
bool vm_disks_id_in(const struct vm_disks *disks, struct json_object *list, const char *name,
                    char id[PERSISTENT_ID_BYTES]);

// Before a lent file, which no VM has attached, is replaced, deleted or loses its path: moves it
// into its owner's directory. One whose owner was deleted stays.
bool vm_disks_return(const struct vm *vm, const char *lent, struct text *why);
// The same for all of the VM's lent files.
bool vm_disks_return_all(const struct vm *vm, struct text *why);

// --- with all disks inside -----------------------------------------------------------------------

// The disk's name then. It leads through no link.
void vm_disks_name_inside(const struct vm *vm, const struct vm_disk *disk, char name[PATH_MAX]);

// The VM's records as they read when each disk from outside lies in the directory, as its member.
// Its entry of the list has "outside" set.
struct vm_gathered {
    struct json_object *description, *serials, *list;
};
bool vm_disks_gather(const struct vm *vm, const struct vm_disks *disks,
                     struct vm_gathered *gathered, struct text *why);
void vm_gathered_deinit(struct vm_gathered *gathered);
