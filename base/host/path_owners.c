// SPDX-License-Identifier: Apache-2.0
#include "base/host/path_owners.h"

#include <linux/posix_acl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/endian.h"

enum { ACL_HEADER_BYTES = 4 };

struct acl_entry_disk { // as in linux/posix_acl_xattr.h
    le16_t tag, rights;
    le32_t id;
};

// The rights that the user has whichever other groups it belongs to. With an ACL, the group bits of
// the mode are the mask.
static unsigned certain_rights(uid_t uid, gid_t gid, const struct path_permissions *file)
{
    if (file->uid == uid)
        return ACL_READ | ACL_WRITE | ACL_EXECUTE;
    if (file->acl_bytes < 0)
        return 0;
    unsigned mask = file->mode >> 3 & 7, rights = file->mode & mask, of_group = mask;
    struct acl_entry_disk entry;
    for (size_t at = ACL_HEADER_BYTES; at + sizeof(entry) <= (size_t)file->acl_bytes;
         at += sizeof(entry)) {
        memcpy(&entry, file->acl + at, sizeof(entry));
        unsigned tag = le16_get(entry.tag);
        if (tag == ACL_USER && le32_get(entry.id) == uid)
            return le16_get(entry.rights) & mask;
        if (tag == ACL_GROUP_OBJ || tag == ACL_GROUP)
            rights &= le16_get(entry.rights);
        if (tag == ACL_GROUP_OBJ)
            of_group &= le16_get(entry.rights);
    }
    return gid != 0 && gid == file->gid ? of_group : rights;
}

void path_owners_add(struct path_owners *owners, uid_t uid)
{
    path_owners_add_image(owners, uid, 0);
}

void path_owners_add_image(struct path_owners *owners, uid_t uid, gid_t gid)
{
    if (uid == 0 || owners->count > PATH_OWNERS_MAX)
        return;
    for (unsigned i = 0; i < owners->count; i++) {
        if (owners->users[i].uid == uid)
            return;
    }
    if (owners->count < PATH_OWNERS_MAX) {
        owners->users[owners->count].uid = uid;
        owners->users[owners->count].gid = gid;
    }
    owners->count++;
}

void path_owners_enter(struct path_owners *owners, const struct path_permissions *directory)
{
    for (unsigned i = 0; i < owners->count && i < PATH_OWNERS_MAX; i++) {
        if ((certain_rights(owners->users[i].uid, owners->users[i].gid, directory) & ACL_EXECUTE) ==
            0)
            owners->users[i].is_locked_out = true;
    }
}

bool path_owners_are_locked_out(const struct path_owners *owners)
{
    for (unsigned i = 0; i < owners->count && i < PATH_OWNERS_MAX; i++) {
        if (owners->users[i].is_locked_out)
            return true;
    }
    return false;
}

bool path_owners_may_open(const struct path_owners *owners, const struct path_permissions *file,
                          bool is_writable)
{
    unsigned wanted = is_writable ? ACL_READ | ACL_WRITE : ACL_READ;
    if (owners->count > PATH_OWNERS_MAX)
        return false;
    // Write permission on a sticky directory does not cover the entries of other users.
    bool is_owner_only = is_writable && (file->mode & S_ISVTX) != 0;
    for (unsigned i = 0; i < owners->count; i++) {
        uid_t uid = owners->users[i].uid;
        if (uid != file->uid &&
            (is_owner_only || owners->users[i].is_locked_out ||
             (certain_rights(uid, owners->users[i].gid, file) & wanted) != wanted))
            return false;
    }
    return true;
}
