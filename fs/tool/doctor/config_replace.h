// SPDX-License-Identifier: Apache-2.0
// Replacing another program's configuration file without a moment at which it is incomplete.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct text;

// Gives `path`, or the target of that symbolic link, the content `content`. Owner, mode and
// extended attributes (ACLs, security labels) stay. The old file is kept under the first free name
// of PATH.lunfs-backup, PATH.lunfs-backup.1 and so on, which `backup` gets. A missing file is
// created with mode 0600, and `backup` is "". False with a sentence in `why`; nothing has changed.
bool config_replace(const char *path, const char *content, char backup[PATH_MAX], struct text *why);
