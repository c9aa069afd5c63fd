// SPDX-License-Identifier: Apache-2.0
// The host's accounts: passwords through PAM, and roles from groups.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/host/paths.h"
#include "hypervisor/web/broker/request.h"

// The present groups of an account, from all sources of NSS.
struct account_groups {
    bool is_root;
    gid_t *ids;
    size_t count;
    struct paths names;
};

void account_groups_release(struct account_groups *groups);
#define ACCOUNT_GROUPS(name)                                                                       \
    __attribute__((cleanup(account_groups_release))) struct account_groups name = {.count = 0}

// Finds none if there is no such account, or it is locked or has expired.
void account_groups_read(const char *user, struct account_groups *groups);
// A local group and one of a directory may share a name. The members of both count.
bool account_groups_have(const struct account_groups *groups, const char *name);
// By lunvm-viewer, lunvm-operator or lunvm-admin. root is an administrator.
enum role account_role(const struct account_groups *groups);
// The group's own spelling of its name, valid until the next look-up; NULL if there is none.
const char *account_find_group(const char *name);

bool account_exists(const char *user);
bool account_is_root(const char *user);
// It exists, and is neither locked nor expired. root's tokens outlast a locked password.
bool account_is_valid(const char *user);
// Replaces the name by the account's own, which a directory service may write in another case.
void account_spell(char user[USER_NAME_BYTES]);
// Adds root and the listed members of the three groups.
void account_list(struct paths *users);

// Asks the PAM service lunvm-web. Its modules may change `user`, to the name that the host uses.
bool account_authenticate(char user[USER_NAME_BYTES], const char *password, const char *address);
