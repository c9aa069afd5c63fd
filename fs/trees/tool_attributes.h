// SPDX-License-Identifier: Apache-2.0
// Owner, mode, ACLs, extended attributes and times, read from one file and given to another. Files
// are descriptors of any type of file, also with O_PATH. Functions return 0, or -1 with errno.
#pragma once

#include <stdbool.h>
#include <sys/stat.h>

#include "fs/trees/tool_access.h"

int tool_attributes_read_access(int file, const struct stat *status, struct tool_access *access);
// Gives the new file `to` the extended attributes of `from`, and `access`. A caller that may not
// give files away keeps it (tool_access_change_owner). `to` has no ACL yet.
int tool_attributes_give(int from, int to, struct tool_access *access);
// The same if `from` has other content: only its user.* and trusted.* attributes are taken.
int tool_attributes_inherit(int from, int to, struct tool_access *access);
// As tool_attributes_give, with the access that `from` has.
int tool_attributes_copy(int from, const struct stat *status, int to);
// For a directory that exists and has the owner of `access`. Its default ACL stays.
int tool_attributes_update(int from, int to, const struct tool_access *access);
int tool_attributes_set_times(int file, const struct stat *status);
// Removes the ACLs that a new file has inherited from its directory.
int tool_attributes_drop_acls(int file, bool is_directory);

// Makes a file of a snapshot immutable. A caller that may not do that removes the write
// permissions, and notes them in an extended attribute. `file` is open for reading.
int tool_attributes_protect(int file);
// The write permissions that the original of such a file had; -1 if they were not noted.
int tool_attributes_noted_write_bits(int file);
