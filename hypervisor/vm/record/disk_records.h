// SPDX-License-Identifier: Apache-2.0
// What version 5 of vm.json knows about each disk of the VM, attached or unused (rule 100):
//
//   "disk_records": {"vm": ID, "disks": [{"id", "file", "serial", "role", "member", "outside"}]}
//
// "file" is as in the member "disks", and "role" is "cloud-init" for a seed. A disk from outside
// the VM's directory is called "member" in a snapshot, whose own entry for it has "outside".
//
// In a copy of the directory "vm" is another VM, so the disks have other IDs there. A file that was
// put in place by hand has an ID that follows from its name until it gets an entry.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "fs/protocol/persistent_id.h"

struct json_object;

#define DISK_RECORDS_MEMBER "disk_records"
#define VM_SEED_DISK        "lunvm-seed.raw" // the name with which a cloud-init seed is made

enum { DISK_SERIAL_BYTES = 21 }; // virtio-blk has 20

struct disk_record {
    char *file;
    char id[PERSISTENT_ID_BYTES];
    char serial[DISK_SERIAL_BYTES]; // "": the default of its export, which follows from the inode
    char member[NAME_MAX + 1];
    bool is_seed;
    bool was_outside;
    bool is_attached; // in the description that was read
};

struct disk_records {
    char directory[PATH_MAX];
    char vm_id[PERSISTENT_ID_BYTES]; // "" if the daemon is too old to tell it
    bool is_of_snapshot;
    bool is_earlier; // they come from the files of an earlier release (earlier_layout.h)
    bool is_stale;   // a copy of what is stored would not give the same
    char salt[PERSISTENT_ID_BYTES]; // of the IDs that follow from names
    struct disk_record *each;
    size_t count;
};

void disk_records_deinit(struct disk_records *records);
#define DISK_RECORDS(name)                                                                         \
    __attribute__((cleanup(disk_records_deinit))) struct disk_records name = {.count = 0}

bool disk_records_are_valid(struct json_object *list);
// `list` may be NULL. `attached` is the description's member "disks". The first four members of
// `records` have been set.
void disk_records_parse(struct disk_records *records, struct json_object *list,
                        struct json_object *attached);
struct json_object *disk_records_encode(const struct disk_records *records); // the caller's

// A `file` may also be a whole path. Adding or removing an entry moves the others.
struct disk_record *disk_records_find(const struct disk_records *records, const char *file);
struct disk_record *disk_records_find_id(const struct disk_records *records, const char *id);
// Its entry. One that is missing is added, with the ID of its owner's mark, or else of its name.
struct disk_record *disk_records_get(struct disk_records *records, const char *file);
// The same for a disk that is being attached, so a missing one without a mark gets a random ID.
struct disk_record *disk_records_admit(struct disk_records *records, const char *file);
// Gives `file` a copy of `model`, in place of the entry that it may have.
struct disk_record *disk_records_put(struct disk_records *records, const char *file,
                                     const struct disk_record *model);
void disk_records_remove(struct disk_records *records, struct disk_record *record);
// Whether it is an unused disk that was deleted or released, or has gone to another VM.
bool disk_records_is_gone(const struct disk_records *records, const struct disk_record *record);
// The disk in `source` is in `target` from now on.
void disk_records_move(struct disk_records *records, const char *source, const char *target);
// Gives an entry a "member" unless it has a usable one. `number` is its place among the disks.
void disk_records_choose_member(const struct disk_records *records, struct disk_record *record,
                                size_t number);
void disk_records_path(const struct disk_records *records, const char *file, char path[PATH_MAX]);
