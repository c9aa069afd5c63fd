// SPDX-License-Identifier: Apache-2.0
// A user as the store has it. lunvm-web reads and changes users, and a restore checks them.
#pragma once

#include "hypervisor/store/layout.h"
#include "hypervisor/vm/vm_labels.h"

enum { USER_NAME_BYTES = 96, USER_ID_BYTES = 17, PEOPLE_WORD_BYTES = 65, PEOPLE_HASH_BYTES = 384 };

// The permissions of a group of the hosts are an entry among the users, with this before its name.
// No account has a colon in its name.
#define GROUP_PREFIX "group:"

// The group that an entry of this name stands for; NULL if it is a user's.
const char *user_entry_group(const char *name);

// On a folder, on a tag, or with neither in the whole cluster.
struct grant {
    struct json_object *stored;
    char folder[VM_FOLDER_BYTES], tag[VM_TAG_BYTES];
    char role[PEOPLE_WORD_BYTES];
};

struct user {
    struct json_object *stored;
    char name[USER_NAME_BYTES];
    char id[USER_ID_BYTES], password[PEOPLE_HASH_BYTES]; // empty for an account of the hosts
    char stamp[USER_ID_BYTES];                           // renewed to end the user's sessions
    char totp[PEOPLE_WORD_BYTES];                        // the key in base 32, or empty
    uint64_t totp_step;                                  // of the last code that was used
    bool disabled;
    bool deleted; // only the stamp and `disabled` are left, so that no session counts again
    struct layout_list permissions; // struct grant
};

extern const struct layout grant_layout, user_layout;
extern const struct layout user_list_layout; // the record without its ID and revision
