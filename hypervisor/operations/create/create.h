// SPDX-License-Identifier: Apache-2.0
// Creates a VM. Its directory appears when it is complete. What returns false has put one sentence
// into `why`.
#pragma once

#include "hypervisor/operations/settings/labels.h"
#include "hypervisor/storage/cloud_init/cloud_init.h"

// Puts disks into `partial`, names them in `vm`, and may change the settings there.
typedef bool create_supply(void *context, const char *partial, struct vm *vm, struct text *why);

struct create_wish {
    const char *target; // the directory
    const char *id;     // NULL, or the VM's ID, which the caller has found to be unused
    struct machine_options machine;
    struct vm_memory memory;
    enum vm_loss on_disk_loss;
    enum vm_host_shutdown on_host_shutdown;
    bool is_uefi_chosen; // otherwise the VM gets UEFI if its first disk needs it

    // The disks, in this order. Each of the first three may be NULL.
    create_supply *supply;
    void *supply_context;
    const char *image, *image_size; // a copy of this, grown to that
    const char *const *disks;       // sizes or files
    unsigned disk_count;
    bool imports; // `disks` are copied too

    // As in struct disk_import, for the disks that are copied.
    const char *format, *allowed;
    bool accepts_stale;
    struct text *notes;

    struct cloud_init_wish cloud_init;
    struct labels_wish labels;
};

void create_wish_release(struct create_wish *wish);
#define CREATE_WISH(name)                                                                          \
    __attribute__((cleanup(create_wish_release))) struct create_wish name = {.target = NULL}

struct create_result {
    char directory[PATH_MAX];     // set as soon as it has appeared, so also after some failures
    char id[PERSISTENT_ID_BYTES]; // "" if the daemon is too old to tell it
    struct hardware hardware;
};

// Whether the settings fit together and there is something to boot. Fails with CODE_USAGE.
bool create_check(const struct create_wish *wish, struct text *why);
// Checks that too, unless there is a supplier, who knows more of the VM.
bool create_run(const struct create_wish *wish, struct create_result *result,
                const struct remarks *remarks, struct text *why);
// For any new VM: machine_directory_make, and the MAC addresses become its own.
bool create_directory(const char *target,
                      bool (*fill)(void *context, const char *partial, struct text *why),
                      void *context, struct create_result *result, const struct remarks *remarks,
                      struct text *why);
