// SPDX-License-Identifier: Apache-2.0
// Writes a snapshot of a VM as a backup stream (hypervisor/storage/backup.h).
#pragma once

#include <stdbool.h>

struct paths;
struct remarks;
struct text;
struct vm;

struct backup_wish {
    const char *snapshot;
    const char *since;            // NULL: a full backup
    const struct paths *excluded; // the IDs of disks
    const char *about;            // a job's JSON object, or NULL
    bool compresses;
    const char *path; // a new file, which appears only when it is complete; or NULL
    int file;         // without a path; it stays open
};

bool backup_create(const struct vm *vm, const struct backup_wish *wish,
                   const struct remarks *remarks, struct text *why);
