// SPDX-License-Identifier: Apache-2.0
// The files of a snapshot that go into a backup, whatever its format. What returns false has put
// one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/vm/vm.h"

struct changes;

struct backup_member {
    char name[NAME_MAX + 1];
    int file;
    uint64_t size;
    bool is_generated; // it is in memory, and not in the snapshot
    bool has_base;
};

// The caller sets the first four members, and zeroes the others.
struct backup_contents {
    const struct vm *vm;
    const char *snapshot;
    const char *since; // or NULL. Its backup has excluded the same IDs.
    // IDs of disks. The description in the backup does not have those disks either.
    const struct paths *excluded;
    struct backup_member *members; // the smallest first, so that a cut backup has its description
    size_t count;
    struct paths skipped; // the entries that are no regular files
};

// Fails unless the backup would have all other disks of the VM. Close in any case.
bool backup_contents_open(struct backup_contents *contents, struct text *why);
void backup_contents_close(struct backup_contents *contents);
#define CLEANUP_CONTENTS __attribute__((cleanup(backup_contents_close)))

// Since its base, or since nothing. Call changes_deinit in any case.
bool backup_contents_compare(const struct backup_contents *contents,
                             const struct backup_member *member, struct changes *changes,
                             struct text *why);
