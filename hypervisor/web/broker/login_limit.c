// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/login_limit.h"

#include <stddef.h>

struct tally {
    unsigned count;
    int64_t first_end_ms;
};

static void count(struct tally *tally, const struct login_attempt *attempt)
{
    if (tally->count++ == 0 || attempt->until_ms < tally->first_end_ms)
        tally->first_end_ms = attempt->until_ms;
}

unsigned login_limit_admit(struct login_limit *limit, uint64_t address, uint64_t user,
                           int64_t now_ms)
{
    struct tally of_pair = {0}, of_address = {0}, of_all = {0};
    struct login_attempt *unused = NULL;
    for (size_t i = 0; i < WEB_LOGINS_IN_ALL; i++) {
        struct login_attempt *attempt = &limit->attempts[i];
        if (attempt->until_ms <= now_ms) {
            unused = attempt;
            continue;
        }
        count(&of_all, attempt);
        if (attempt->address == address)
            count(&of_address, attempt);
        if (attempt->address == address && attempt->user == user)
            count(&of_pair, attempt);
    }
    const struct tally *full = of_pair.count >= WEB_LOGINS_PER_USER_AND_ADDRESS ? &of_pair
                               : of_address.count >= WEB_LOGINS_PER_ADDRESS     ? &of_address
                               : unused == NULL                                 ? &of_all
                                                                                : NULL;
    if (full != NULL)
        return (unsigned)((full->first_end_ms - now_ms + 999) / 1000);
    *unused = (struct login_attempt){now_ms + (int64_t)WEB_LOGIN_PERIOD_S * 1000, address, user};
    return 0;
}

void login_limit_forgive(struct login_limit *limit, uint64_t address, uint64_t user)
{
    for (size_t i = 0; i < WEB_LOGINS_IN_ALL; i++) {
        if (limit->attempts[i].address == address && limit->attempts[i].user == user)
            limit->attempts[i].until_ms = 0;
    }
}
