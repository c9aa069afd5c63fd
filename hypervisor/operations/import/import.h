// SPDX-License-Identifier: Apache-2.0
// Makes a VM, or a directory for libvirt, from a VM or the disks of another hypervisor. Only
// lunvm-import links this, because it needs the XML and archive libraries.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/operations/create/create.h"
#include "hypervisor/operations/create/new_defaults.h"
#include "hypervisor/storage/import/source.h"

struct import_plan;
struct json_object;

// More settings that the user has chosen, and that so win over those of the source.
struct import_chosen {
    bool vcpus, topology, uuid, tpm, uefi, kernel, firmware, disk_bus, nics;
    bool cdroms[MACHINE_CDROMS_MAX];
};

struct import_wish {
    // The source is the first of these that is not NULL, or else the files in `create.disks`.
    const struct import_store *store;
    const char *description; // a file, or a folder of Hyper-V
    const char *member;      // NULL, or one VM of a vApp
    bool takes_all;          // of a vApp; `name` is then their folder
    enum source_stage stage;

    const char *name;          // NULL: that of the source, without characters that need quotes
    bool keeps_name;           // with them
    struct create_wish create; // without a target
    struct chosen_settings chosen;
    struct import_chosen also_chosen;

    struct paths disk_files;     // each is DISK=FILE or DISK=none
    const char *boot_disk;       // or NULL
    struct paths networks;       // each is [NETWORK=]BRIDGE, with settings
    size_t shared_network_count; // the first ones are those of a whole list of VMs

    bool is_dry_run, is_for_libvirt, adds_drivers, starts;
    // Gets the plan when it is complete, before any disk is copied.
    void (*show)(void *context, const struct import_plan *plan);
    void *context;
};

// The VMs of a vApp are imported one after another. A single VM is a batch of one.
struct import_batch {
    unsigned member, count; // the caller begins with 0 and 1, and advances `member`
    struct json_object
        *networks; // the caller's array; gets the networks that have applied to a NIC
    // Of the earlier VMs in a dry run, which has not created them:
    struct paths targets, addresses;
    uint64_t space_bytes;
};

enum import_state {
    IMPORT_UNFINISHED,
    IMPORT_READY,
    IMPORT_COPIED,
    IMPORT_IMPORTED,
    IMPORT_STARTED
};

// How far it has come, also after a failure. It begins zeroed.
struct import_outcome {
    enum import_state state;
    char directory[PATH_MAX]; // "" unless the plan was accepted
    struct create_result created;
    bool is_created;
    struct json_object *warm; // NULL, or the caller's: what a warm stage has found of each disk
};

// One member of the batch. Notes are lines as in hypervisor/storage/notes.h, and each problem of
// the plan but the last is a cause. CODE_USAGE: the wish does not fit the source.
bool import_vm(const struct import_wish *wish, struct import_batch *batch,
               struct import_outcome *outcome, const struct remarks *remarks, struct text *why);
