// SPDX-License-Identifier: Apache-2.0
// Where the reader of any format puts a backup: into a new VM's directory, or nowhere. Verifying is
// the latter, so it accepts exactly what a restore accepts.
//
//   open ─► for each backup of a chain: (begin_file ─► change or lose ...)... ─► end_backup
//        ─► finish ─► close
//
// What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/storage/backup.h"

#define BACKUP_LOST_RANGES "lost-ranges.txt" // in a salvaged VM: offset, length and file

struct target_file;

// The caller sets the first two members, and zeroes the others.
struct backup_target {
    struct text *why;
    bool salvages;
    const char *directory; // NULL: nothing is written
    struct paths warnings;
    bool has_failed; // for a reason that is no damage of the backup
    int folder, file;
    struct target_file *files, *current;
    size_t count;
    char *description;
};

// Creates `directory` unless that is NULL. The caller removes it after a failure or a signal.
bool backup_target_open(struct backup_target *target, const char *directory);
// Also of one that was never opened.
void backup_target_close(struct backup_target *target);
#define CLEANUP_TARGET __attribute__((cleanup(backup_target_close)))

// A file of the backup before keeps its contents up to the new size.
bool backup_target_begin_file(struct backup_target *target, const struct backup_file *file);
bool backup_target_change(struct backup_target *target, const struct backup_change *change);
// These bytes of the file may be wrong, until a change overwrites them.
void backup_target_lose(struct backup_target *target, uint64_t offset, uint64_t end);
// The files that this backup has not named were deleted. If some of its names may be lost, they are
// kept, and count as lost.
bool backup_target_end_backup(struct backup_target *target, bool has_all_names);
// Checks the description, and writes it without the devices that a backup cannot grant. A salvage
// also drops missing disks, and does without a description that is damaged.
bool backup_target_finish(struct backup_target *target);
