// SPDX-License-Identifier: Apache-2.0
// The users who chose a path that root is about to open: the owners of the images that lead to a
// parent, and of the symbolic links on the way. Root opens the file only if each of them could.
//
// The daemon cannot look up group membership. A user is taken to belong to the group of that user's
// image, unless it is root's; rights through any other group do not count. Ownership, a named user
// entry of an ACL, and rights of all users do.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define PATH_ACL_NAME "system.posix_acl_access"

enum { PATH_OWNERS_MAX = 8, PATH_ACL_BYTES_MAX = 4096 };

// All zero: nobody but root.
struct path_owners {
    unsigned count; // above PATH_OWNERS_MAX, everything is denied
    struct {
        uid_t uid;
        gid_t gid;          // 0: no group is known
        bool is_locked_out; // of a directory on the way
    } users[PATH_OWNERS_MAX];
};

struct path_permissions {
    uid_t uid;
    gid_t gid;
    mode_t mode;
    ssize_t acl_bytes;                     // 0: there is no ACL; negative: it could not be read
    unsigned char acl[PATH_ACL_BYTES_MAX]; // the value of PATH_ACL_NAME
};

void path_owners_add(struct path_owners *owners, uid_t uid);
// The same for the owner of an image with this group.
void path_owners_add_image(struct path_owners *owners, uid_t uid, gid_t gid);
// Records that a name is looked up in this directory.
void path_owners_enter(struct path_owners *owners, const struct path_permissions *directory);
// Whether one of them may not search a directory that was entered.
bool path_owners_are_locked_out(const struct path_owners *owners);
// Whether all of them may read the file, or read and write it. Users may always use their own
// files.
bool path_owners_may_open(const struct path_owners *owners, const struct path_permissions *file,
                          bool is_writable);
