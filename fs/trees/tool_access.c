// SPDX-License-Identifier: Apache-2.0
// The access check of acl(5): the owner's entry, else a named user's, else those of the caller's
// groups if there is any, else that for others. Linux ignores an ACL whose mask is empty.
#include "fs/trees/tool_access.h"

#include <sys/stat.h>

enum { ABSENT = -1 };

static unsigned owner_rights(const struct tool_access *access)
{
    return access->mode >> 6 & 7;
}

static unsigned mask(const struct tool_access *access)
{
    return access->mode >> 3 & 7;
}

static unsigned other_rights(const struct tool_access *access)
{
    return access->mode & 7;
}

static unsigned entry_count(const struct tool_access *access)
{
    return mask(access) != 0 ? access->acl.count : 0;
}

static bool is_named(const struct acl_entry *entry)
{
    return entry->tag == ACL_USER || entry->tag == ACL_GROUP_NAMED;
}

// Effective rights of the entry with the tag and id of `wanted`, or ABSENT.
static int find_rights(const struct tool_access *access, const struct acl_entry *wanted)
{
    for (unsigned i = 0; i < entry_count(access); i++) {
        const struct acl_entry *entry = &access->acl.entries[i];
        if (entry->tag == wanted->tag && (!is_named(entry) || entry->id == wanted->id))
            return (int)(entry->permissions & mask(access));
    }
    return ABSENT;
}

static unsigned group_rights(const struct tool_access *access)
{
    int rights = find_rights(access, &(struct acl_entry){.tag = ACL_GROUP});
    return rights != ABSENT ? (unsigned)rights : mask(access);
}

// The least and the most that a user without an entry can have.
struct bounds {
    unsigned least, most;
};

static struct bounds bounds_of(const struct tool_access *access)
{
    struct bounds bounds = {group_rights(access) & other_rights(access),
                            group_rights(access) | other_rights(access)};
    for (unsigned i = 0; i < entry_count(access); i++) {
        const struct acl_entry *entry = &access->acl.entries[i];
        if (entry->tag == ACL_GROUP_NAMED) {
            bounds.least &= entry->permissions & mask(access);
            bounds.most |= entry->permissions & mask(access);
        }
    }
    return bounds;
}

static bool is_subset(unsigned rights, unsigned limit)
{
    return (rights & ~limit) == 0;
}

static bool grants_no_more(const struct tool_access *access, const struct tool_access *limit)
{
    unsigned least = bounds_of(limit).least;
    for (unsigned i = 0; i < entry_count(access); i++) {
        const struct acl_entry *entry = &access->acl.entries[i];
        int allowed = find_rights(limit, entry);
        if (is_named(entry) && !is_subset(entry->permissions & mask(access),
                                          allowed != ABSENT ? (unsigned)allowed : least))
            return false;
    }
    return true;
}

// An entry can also keep a user from what a group or others may do.
static bool drops_no_denial(const struct tool_access *access, const struct tool_access *limit)
{
    unsigned most = bounds_of(access).most;
    for (unsigned i = 0; i < entry_count(limit); i++) {
        const struct acl_entry *entry = &limit->acl.entries[i];
        unsigned instead = entry->tag == ACL_USER ? most : other_rights(access);
        if (is_named(entry) && find_rights(access, entry) == ABSENT &&
            !is_subset(instead, entry->permissions & mask(limit)))
            return false;
    }
    return true;
}

bool tool_access_is_within(const struct tool_access *access, const struct tool_access *limit)
{
    return access->uid == limit->uid && access->gid == limit->gid &&
           is_subset(access->mode & (S_ISUID | S_ISGID), limit->mode) &&
           is_subset(limit->mode & S_ISVTX, access->mode) &&
           is_subset(owner_rights(access), owner_rights(limit)) &&
           is_subset(group_rights(access), group_rights(limit)) &&
           is_subset(other_rights(access), other_rights(limit)) && grants_no_more(access, limit) &&
           drops_no_denial(access, limit);
}

void tool_access_set_mode(struct tool_access *access, mode_t mode)
{
    access->mode = (access->mode & S_IFMT) | (mode & 07777);
    if (access->acl.count > 0)
        acl_follow_mode(&access->acl, mode);
}

// With an ACL the mode shows the mask, which stays: the named entries need it.
static void limit_group(struct tool_access *access, unsigned rights)
{
    if (access->acl.count == 0)
        access->mode &= ~(mode_t)((~rights & 7) << 3);
    for (unsigned i = 0; i < access->acl.count; i++) {
        if (access->acl.entries[i].tag == ACL_GROUP)
            access->acl.entries[i].permissions &= rights;
    }
}

static void limit_named(struct tool_access *access, const struct tool_access *limit)
{
    unsigned least = bounds_of(limit).least;
    for (unsigned i = 0; i < access->acl.count; i++) {
        struct acl_entry *entry = &access->acl.entries[i];
        int allowed = find_rights(limit, entry);
        if (is_named(entry))
            entry->permissions &= allowed != ABSENT ? (unsigned)allowed : least;
    }
}

bool tool_access_limit(struct tool_access *access, const struct tool_access *present)
{
    if (tool_access_is_within(access, present))
        return true;
    bool has_same_owner = access->uid == present->uid && access->gid == present->gid;
    mode_t set_id = S_ISUID | S_ISGID;
    if (!S_ISDIR(access->mode)) // the content is another owner's program
        set_id &= has_same_owner ? access->mode : 0;
    mode_t kept = (access->mode & (S_IRWXU | S_IRWXO)) | S_IRWXG | S_ISVTX | set_id;
    struct tool_access narrowed = *present;
    tool_access_set_mode(&narrowed, present->mode & kept);
    limit_group(&narrowed, group_rights(access));
    if (has_same_owner) // else the entries are the new owner's choice
        limit_named(&narrowed, access);
    *access = narrowed;
    return false;
}

// Members of the new group were "others" before, and those of the old group are now.
void tool_access_change_owner(struct tool_access *access, uid_t uid, gid_t gid)
{
    if (uid != access->uid && !S_ISDIR(access->mode))
        access->mode &= ~(mode_t)S_ISUID;
    if (gid != access->gid) {
        unsigned least = bounds_of(access).least;
        mode_t denied = S_ISGID | (~group_rights(access) & 7);
        tool_access_set_mode(access, access->mode & ~denied);
        limit_group(access, least);
    }
    access->uid = uid;
    access->gid = gid;
}
