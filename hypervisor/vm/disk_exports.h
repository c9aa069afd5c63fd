// SPDX-License-Identifier: Apache-2.0
// The disks of a machine, exported by the file system's daemon while it runs: `lunfs export`. An
// export is its file's lock, too: no other node has the file then.
#pragma once

#include <stdbool.h>

#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_record.h"

struct json_object;

struct text;

struct disk_exports {
    const struct vm *vm;
    char folder[VM_RUN_PATH_BYTES]; // they end when nobody has its lock: vm_settle_here
    char sockets[MACHINE_DISKS_MAX][VM_RUN_PATH_BYTES];
    const char *used[MACHINE_DISKS_MAX]; // of these, for each of vm->disks in their order
    bool is_foreign[MACHINE_DISKS_MAX];  // the same: hypervisor/vm/foreign_disk.h
    unsigned count;
    unsigned last; // socket that was chosen
    // For each socket whose disk was removed while lunfsd could not end its export, or had not yet
    // created it: a path on its volume, else NULL.
    char *leftovers[MACHINE_DISKS_MAX];
    char serials[MACHINE_DISKS_MAX][DISK_SERIAL_BYTES]; // for each socket, when it got its disk
};

// All disks of `vm`. False: `why` has what lunfs says, and what was exported so far still is.
bool disk_exports_begin(struct disk_exports *exports, const struct vm *vm, struct text *why);
// In its place, for a machine that arrives: the sockets have their names, also in vm->machine, and
// nothing is exported yet (hypervisor/link/moving/hand_over.h). False if the serial numbers cannot
// be read.
bool disk_exports_expect(struct disk_exports *exports, struct vm *vm,
                         const struct machine_slots *slots, struct text *why);
void disk_exports_end(struct disk_exports *exports);
// The disk that has been added to vm->disks. False: `why` has what lunfs says.
bool disk_exports_add(struct disk_exports *exports, struct text *why);
// Nobody serves the disk in between, and vm->disks[index] may become another file. The same.
bool disk_exports_suspend(const struct disk_exports *exports, unsigned index, struct text *why);
bool disk_exports_resume(struct disk_exports *exports, unsigned index, struct text *why);
// The recorded serial number of a disk that the guest has. If the record cannot be read now, that
// is logged, and it is the one that the disk came with: the guest must get its disk back.
void disk_exports_serial(const struct disk_exports *exports, unsigned index,
                         char serial[DISK_SERIAL_BYTES]);
// Whether this node could export that file, or one in that directory; else `why` says so.
bool disk_exports_can_serve(const char *path, struct text *why);

struct disk_export_claim {
    int64_t node_id; // 0: there is no claim, or it is unknown
    uint64_t generation;
    bool is_offered;
    bool is_unknown; // lunfsd has not answered
};
// A file that cannot be looked up has none, so that it can be replaced. Only root and the members
// of the group lunfs can see a claim.
struct disk_export_claim disk_exports_read_claim(const char *file);
// The generation under which a file is served or offered; 0: it is not. UINT64_MAX: the stored
// claim has none, or could not be read.
uint64_t disk_exports_find_claim(const char *file);
// Of a machine that has been taken, before its disks are replaced or removed. Its lock alone does
// not say that no guest has them: that goes with a daemon that dies. The same as a start does; a
// saved state is of no use after it.
bool disk_exports_prove_idle(struct vm *vm, struct text *why);
// Before vm->disks[index] is taken from there.
void disk_exports_remove(struct disk_exports *exports, unsigned index);
bool disk_exports_has_leftovers(const struct disk_exports *exports);
// Ends any export at `socket` on the volume of `file`. False if lunfsd may still have it.
bool disk_exports_ensure_ended(const char *file, const char *socket);
// Tries again to end the exports of disks that were removed.
void disk_exports_end_leftovers(struct disk_exports *exports);
// For a machine's next life: the socket of each slot. Unless the slots are recorded, its disks have
// the first ones, in their order.
void disk_exports_name(const struct disk_exports *exports, struct machine_options *machine);
// Of the disk with this file; `size` as lunfs takes it. False: lunfs has said what is wrong, or
// there is none.
bool disk_exports_resize(const struct disk_exports *exports, const char *file, const char *size);
// What they have done so far: "file", "reads", "writes", "read_bytes", "write_bytes", and how many
// requests are "waiting_for_space", a list of objects; the caller's; empty if the daemon does not
// say. A disk whose element of `is_full` is set has at least one such request.
struct json_object *disk_exports_count(const struct disk_exports *exports, const bool *is_full);
// What `lunfs export list` says of one, the caller's; NULL: it is not served.
struct json_object *disk_exports_find(const struct disk_exports *exports, unsigned index);

enum { DISK_EXPORT_OPTION_BYTES = 40 };

struct disk_export_options {
    const char *each[4]; // the last arguments for `lunfs export create`; NULL after the last one
    char shares[DISK_EXPORT_OPTION_BYTES], iops[DISK_EXPORT_OPTION_BYTES],
        rate[DISK_EXPORT_OPTION_BYTES];
};
#define DISK_EXPORT_OPTIONS(options)                                                               \
    (options).each[0], (options).each[1], (options).each[2], (options).each[3]

// For the disk with this index.
void disk_exports_choose_options(const struct hardware *hardware, unsigned index,
                                 struct disk_export_options *options);
// Gives the VM's present shares to all its exports. False with the first problem in `why`.
bool disk_exports_set_shares(const struct disk_exports *exports, struct text *why);
// The same for its limits.
bool disk_exports_set_limits(const struct disk_exports *exports, struct text *why);
