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

#define VHD_ACL_NAME "system.posix_acl_access"

enum { VHD_OWNERS_MAX = 8, VHD_ACL_BYTES_MAX = 4096 };

// All zero: nobody but root.
struct vhd_owners {
    unsigned count; // above VHD_OWNERS_MAX, everything is denied
    struct {
        uid_t uid;
        gid_t gid;          // 0: no group is known
        bool is_locked_out; // of a directory on the way
    } users[VHD_OWNERS_MAX];
};

struct vhd_permissions {
    uid_t uid;
    gid_t gid;
    mode_t mode;
    ssize_t acl_bytes;                    // 0: there is no ACL; negative: it could not be read
    unsigned char acl[VHD_ACL_BYTES_MAX]; // the value of VHD_ACL_NAME
};

void vhd_owners_add(struct vhd_owners *owners, uid_t uid);
// The same for the owner of an image with this group.
void vhd_owners_add_image(struct vhd_owners *owners, uid_t uid, gid_t gid);
// Records that a name is looked up in this directory.
void vhd_owners_enter(struct vhd_owners *owners, const struct vhd_permissions *directory);
// Whether all of them may read the file, or read and write it. Users may always use their own
// files.
bool vhd_owners_may_open(const struct vhd_owners *owners, const struct vhd_permissions *file,
                         bool is_writable);
