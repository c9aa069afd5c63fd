// SPDX-License-Identifier: Apache-2.0
// Users as the API and the command line show and change them.
//
// A name belongs to a stored user, who has a password and an ID, or to an account of the hosts. A
// stored user hides an account of the same name. Sessions and tokens carry the ID, so a later user
// of that name inherits neither.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/people_store.h"

struct account_groups;

enum { PASSWORD_BYTES_MIN = 8, PASSWORD_BYTES_MAX = 256 };

// The user with a name as it was typed; never NULL, but one without a name if nothing is stored.
// `name` gets the exact spelling.
const struct user *people_find(const struct people *people, const char *typed,
                               char name[USER_NAME_BYTES]);
bool people_is_stored(const struct user *user);
// Whether the entry is that of one of these groups.
bool people_is_among(const struct user *entry, const struct account_groups *groups);
// Whether anybody but root is an administrator of the whole cluster.
bool people_have_administrator(const struct people *people);
bool people_check_password(const struct user *user, const char *password);
// The schema User, which has no secrets; the caller's.
struct json_object *people_describe(const struct people *people, const char *name,
                                    const struct user *user);

enum people_action {
    PEOPLE_CREATE, // with a permission, if `role` is given
    PEOPLE_DELETE, // of a host's account: its permissions, second factor and tokens; it stays
                   // disabled
    PEOPLE_SET_PASSWORD,
    PEOPLE_DISABLE,
    PEOPLE_ENABLE,
    PEOPLE_SET_TOTP,
    PEOPLE_RESET_TOTP,
    PEOPLE_GRANT, // replaces the user's role on that folder or tag
    PEOPLE_REVOKE,
};

struct people_change {
    enum people_action action;
    const char *user;
    const char *group;  // in place of a user, to grant or revoke; the result is the schema Group
    const char *secret; // the password, or the key of the second factor
    const char *role, *folder, *tag; // as typed; without a folder and a tag, the whole cluster
    int64_t totp_step;               // of the code that has confirmed the key
    // Results:
    struct json_object *described; // the caller's
    char stamp[ID_LENGTH + 1];     // that the user's sessions need from now on
};

// All return 0, or an HTTP status with the cause in `said`.

// After a success `said` has the sentence for the event.
int people_apply(struct people_change *change, struct text *said);
// The users, and the members of this host's groups lunvm-*, sorted; the caller's.
int people_list(struct json_object **users, struct text *said);
// The groups that have a permission, likewise.
int people_list_groups(struct json_object **groups, struct text *said);
