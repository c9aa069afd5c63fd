// SPDX-License-Identifier: Apache-2.0
// An access control list of an inode, put together from the chunks of its attribute, and what must
// hold for it: the form of fs/format/acl.h, the type of file that may have it, and for an access
// list the mode of its inode, which says the same.
#pragma once

#include <stdint.h>

#include "fs/format/acl.h"
#include "fs/format/format_decode.h"

struct access_list {
    const char *name; // ACL_ACCESS_NAME, ACL_DEFAULT_NAME; NULL: the attribute is no list
    uint32_t length;  // of the value; behind the longest one that a list may have: too long
    uint8_t value[ACL_VALUE_BYTES_MAX];
};

// The first chunk of any attribute, then the bytes of its further ones.
void access_list_begin(struct access_list *list, const struct format_xattr *first);
void access_list_add(struct access_list *list, const void *bytes, uint32_t length);

enum access_list_verdict {
    ACCESS_LIST_SOUND, // or no list
    ACCESS_LIST_INVALID,
    ACCESS_LIST_OFF_MODE, // `acl` is the list
};

// When all chunks were added. `mode` is the inode's; `reason` is set unless the list is sound.
enum access_list_verdict access_list_judge(const struct access_list *list, uint32_t mode,
                                           struct acl *acl, const char **reason);
