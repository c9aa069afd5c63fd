// SPDX-License-Identifier: Apache-2.0
// The VMs that this host saved when it shut down, and restores when it is back.
//
//   /var/lib/lunvm/saved/NAME-INODE   a symbolic link to "STAMP DIRECTORY"
//
// The stamp is a checksum of the file `running`, which each later start, restore or change
// rewrites. So a VM that an administrator has dealt with since is left alone.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct paths;
struct text;
struct vm;

enum resume_state {
    RESUME_DUE,        // the VM still has that state
    RESUME_WAITING,    // its volume is not mounted
    RESUME_UNREADABLE, // its directory or its file `running` gives an error
    RESUME_OBSOLETE,   // it has been changed since, or was never saved
};

// Durably, and before the save: the volume may be unmounted as soon as the VM has stopped.
// False with one sentence in `why`.
bool resume_list_add(const struct vm *vm, struct text *why);
// Adds the path of each entry. The caller unlinks those that it has dealt with.
void resume_list_read(struct paths *entries);
enum resume_state resume_list_examine(const char *entry, char directory[PATH_MAX]);
