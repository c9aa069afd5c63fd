// SPDX-License-Identifier: Apache-2.0
// Replacing another program's configuration file without a moment at which it is incomplete.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct text;

struct config_content {
    const void *bytes;
    size_t length;
    mode_t mode;    // of a file that does not exist yet
    bool is_secret; // never takes over the owner or the permissions of the old file
};

// Gives `path`, or the target of that symbolic link, the content, durably. Owner, mode and extended
// attributes (ACLs, security labels) stay. The caller keeps other lunfs commands away from the
// file. `backup` is NULL or has PATH_MAX bytes: then the old file, if there is one, is kept under
// the first free name of PATH.lunfs-backup, PATH.lunfs-backup.1 and so on, which `backup` gets.
// False with a sentence in `why`.
bool config_replace(const char *path, const struct config_content *content, char *backup,
                    struct text *why);
