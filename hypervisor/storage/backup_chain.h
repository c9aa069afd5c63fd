// SPDX-License-Identifier: Apache-2.0
// A full backup with its increments, as files. Functions return false with one sentence in the
// `why` of backup_chain_open.
#pragma once

#include "hypervisor/storage/backup.h"

struct backup_chain {
    struct backup_input *inputs; // the full backup first, then each increment after its base
    size_t count;
};

// Opens the files, which may be given in any order; "-" is standard input. Reads only their first
// sections. Refuses a gap, a branch, and a backup of another chain. Close in any case.
bool backup_chain_open(struct backup_chain *chain, char *const *paths, size_t count,
                       bool ignores_birth, struct text *why);
void backup_chain_close(struct backup_chain *chain);

// Either of these reads the files to their ends.

// Checks every checksum and range, and that each backup has the disks that its description names.
bool backup_chain_verify(struct backup_chain *chain);
// Creates `directory` with the newest state. The caller removes it after a failure or a signal.
bool backup_chain_restore(struct backup_chain *chain, const char *directory);
