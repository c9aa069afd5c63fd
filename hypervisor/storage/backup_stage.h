// SPDX-License-Identifier: Apache-2.0
// Changes a directory of `lunvm unpack` from one snapshot to the next, all or nothing.
//
// The files that change are cloned into BACKUP_STAGE, or copied where there are no reflinks, and
// are changed and flushed there. The commit takes one of two ways:
//
//   exchange   The stage gets hard links to all other files, and takes the directory's place in one
//              rename. There is no state in between.
//   renames    For a directory that cannot be replaced: it has subdirectories, is a mount point, or
//              its file system has no RENAME_EXCHANGE. The link VM_UNPACKING commits, and the files
//              are renamed one by one, vm.json last. Any later command can complete that.
//
// Functions that return false leave the cause in errno, unless they have a `why`.
#pragma once

#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/vm.h"

#define BACKUP_HOLDS            ".backup" // a link that names the snapshot in the directory
#define BACKUP_STAGE            ".backup-stage"
#define BACKUP_NEXT_DESCRIPTION "." VM_DESCRIPTION

struct backup_stage {
    char directory[PATH_MAX];
    int folder, staged; // descriptors, or negative
    struct name_lock lock;
};

// The text of the link `name`, and whether it has this text. A missing link has the text "".
void backup_link_read(int folder, const char *name, char text[PATH_MAX]);
bool backup_link_says(int folder, const char *name, const char *text);

// Locks the directory, and completes or discards what a killed command has left in it. Waits for
// another command of this host. Close in any case.
bool backup_stage_open(struct backup_stage *stage, const char *directory, struct text *why);
// Discards the stage if it was not committed, and unlocks.
void backup_stage_close(struct backup_stage *stage);

bool backup_stage_begin(struct backup_stage *stage);
// Creates the staged version of a file, with its present attributes and, if `keeps_data`, its
// present contents. A descriptor for writing, or a negative number.
int backup_stage_add(struct backup_stage *stage, const char *name, bool keeps_data);
// The staged files are flushed, and BACKUP_NEXT_DESCRIPTION is among them. EBUSY: the VM has been
// started meanwhile.
bool backup_stage_commit(struct backup_stage *stage, const char *snapshot);

// Completes a commit that was interrupted between its renames, if there is one and the caller may.
void backup_stage_recover(const char *directory);
