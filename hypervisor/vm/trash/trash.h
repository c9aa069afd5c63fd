// SPDX-License-Identifier: Apache-2.0
// Where a deleted VM lies until it expires, or until its volume needs the space (rule 124).
//
//   VOLUME/.lunvm/trash/SECONDS-ID/       its directory, deleted at that time since 1970
//                       SECONDS-ID.json   where it was, and its settings outside that directory
//                       lock              held for each change
//
// A VM is in the trash while both exist. The record comes before the directory, and goes before it
// unless the VM is restored; so one without the other is always a leftover. All of it needs root.
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/store/layout.h"
#include "hypervisor/vm/vm.h"

struct remarks;

enum { TRASH_DAYS = 7, TRASH_KEEP_S = TRASH_DAYS * 24 * 3600 };

struct trash_entry {
    struct json_object *stored;
    char place[PATH_MAX];         // where it was, below the mount point
    uint64_t bytes;               // that its files took, without its snapshots
    struct json_object *settings; // may be NULL
    struct json_object *notices;  // by host, when that has first seen it in its last day

    // Not in the record.
    char volume[PATH_MAX], path[PATH_MAX];
    char vm_id[PERSISTENT_ID_BYTES];
    uint64_t deleted_s;
};

void trash_entries_release(struct layout_list *entries);
#define TRASH_ENTRIES(name)                                                                        \
    __attribute__((cleanup(trash_entries_release))) struct layout_list name = {.count = 0}

// Adds a struct trash_entry for each VM, the oldest first. One whose record cannot be read is a
// failure, after the others have been added.
bool trash_list(const char *volume, struct layout_list *entries, struct text *why);

// False with a phrase in `obstacle` if the VM cannot be kept. Quotas that cannot be read are only a
// warning.
bool trash_admits(const struct vm *vm, const struct remarks *remarks, struct text *obstacle);
// By the holder of the VM's lock, after trash_admits. Succeeds without a change if it finds a
// further `obstacle`.
bool trash_put(const struct vm *vm, struct json_object *settings, struct text *obstacle,
               struct text *why);
// The VM gets that directory, which must not exist.
bool trash_take_out(const struct trash_entry *entry, const char *directory, struct text *why);
bool trash_purge(const struct trash_entry *entry, struct text *why);

// Whether trash_tend may have something to do. It reads no record.
bool trash_is_due(const char *volume);
// Purges what has expired, and the oldest VMs while the volume is short of space. Leaves that to
// another process which is changing the trash.
bool trash_tend(const char *volume, struct text *why);
// The same for all volumes in a process of its own, for a caller that must not wait. Does nothing
// while a volume is in trouble.
void trash_tend_detached(void);

// How much a writer can have in `folder`, which is sure to need `bytes`. If less is free, the trash
// is tended as if they had been written already, unless they cannot fit even then. A dry run purges
// nothing, and counts the trash as free. False with errno.
bool trash_find_space(const char *folder, uint64_t bytes, bool is_dry_run, uint64_t *free_bytes);
