// SPDX-License-Identifier: Apache-2.0
// Who may do what with a file, and how to combine two such states without letting anybody in. Pure.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "fs/format/acl.h"

struct tool_access {
    uid_t uid;
    gid_t gid;
    mode_t mode;    // with the file type
    struct acl acl; // the access ACL, consistent with `mode`; may be empty
};

// Whether `access` grants no user anything that `limit` denies, whatever groups the user is in.
bool tool_access_is_within(const struct tool_access *access, const struct tool_access *limit);
// What a revert gives a file that has `present` and had `*access` in the snapshot. True: that is
// `*access`, unchanged. False: it would have widened access, and `*access` is now `present` without
// what the snapshot did not grant.
bool tool_access_limit(struct tool_access *access, const struct tool_access *present);
// Adapts `access` to a copy that has another owner or group than its original.
void tool_access_change_owner(struct tool_access *access, uid_t uid, gid_t gid);
// As chmod(2).
void tool_access_set_mode(struct tool_access *access, mode_t mode);
