// SPDX-License-Identifier: Apache-2.0
// The host's accounts: passwords through PAM, and roles from groups.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"

// By the account's present groups: lunvm-viewer, lunvm-operator or lunvm-admin. root is an
// administrator. ROLE_NONE also if there is no such account, or it has expired.
enum role account_role(const char *user);
bool account_exists(const char *user);

// Asks the PAM service lunvm-web. Its modules may change `user`, to the name that the host uses.
bool account_authenticate(char user[USER_NAME_BYTES], const char *password, const char *address);
