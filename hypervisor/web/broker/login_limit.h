// SPDX-License-Identifier: Apache-2.0
// Counts the login attempts of the last WEB_LOGIN_PERIOD_S. An attempt counts before its password
// is checked, so parallel attempts gain nothing. There is no limit for a user alone, because
// anyone could then lock an administrator out.
#pragma once

#include <stdint.h>

#include "hypervisor/web/api/limits.h"

// Empty when zeroed.
struct login_limit {
    struct login_attempt {
        int64_t until_ms;
        uint64_t address, user; // hashes
    } attempts[WEB_LOGINS_IN_ALL];
};

// Counts an attempt and returns 0, or returns the seconds until one is allowed.
unsigned login_limit_admit(struct login_limit *limit, uint64_t address, uint64_t user,
                           int64_t now_ms);
// After a success. Attempts on other accounts from that address still count.
void login_limit_forgive(struct login_limit *limit, uint64_t address, uint64_t user);
