// SPDX-License-Identifier: Apache-2.0
// A full backup with its increments, as files. Functions return false with one sentence in the
// target's `why`.
#pragma once

#include "hypervisor/storage/restoring/backup_target.h"

struct backup_chain {
    struct backup_input *inputs; // the full backup first, then each increment after its base
    size_t count;
    const char *damaged; // the path of a file that was found to be, or NULL
};

// Opens the files, which may be given in any order; "-" is standard input. Reads only their first
// sections. Refuses a gap, a branch, and a backup of another chain. For a salvage, one first
// section may be damaged; that file has no `snapshot`, and is put into the gap. Close in any case.
bool backup_chain_open(struct backup_chain *chain, char *const *paths, size_t count,
                       bool ignores_birth, const struct backup_target *target);
void backup_chain_close(struct backup_chain *chain);

// Reads the files to their ends, checks every checksum and range, and finishes the target.
bool backup_chain_restore(struct backup_chain *chain, struct backup_target *target);
// The same for one file, without finishing the target.
bool backup_input_restore(struct backup_input *input, struct backup_target *target);
// After that has failed: whether the file is to blame.
bool backup_input_is_damaged(const struct backup_target *target);
// Lets `lunvm unpack` apply the increment that follows `snapshot` to a finished target.
void backup_chain_mark(const struct backup_target *target, const char *snapshot);
