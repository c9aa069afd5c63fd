// SPDX-License-Identifier: Apache-2.0
// The host's accounts: passwords through PAM, and roles from groups.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"

struct paths;

// By the account's present groups: lunvm-viewer, lunvm-operator or lunvm-admin. root is an
// administrator. ROLE_NONE also if there is no such account, or it has expired.
enum role account_role(const char *user);
bool account_exists(const char *user);
bool account_is_root(const char *user);
// It exists, and has not expired.
bool account_is_valid(const char *user);
// Replaces the name by the account's own, which a directory service may write in another case.
void account_spell(char user[USER_NAME_BYTES]);
// Adds root and the listed members of the three groups.
void account_list(struct paths *users);

// Asks the PAM service lunvm-web. Its modules may change `user`, to the name that the host uses.
bool account_authenticate(char user[USER_NAME_BYTES], const char *password, const char *address);
