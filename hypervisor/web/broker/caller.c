// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/caller.h"

#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/sessions.h"
#include "hypervisor/web/broker/tokens.h"

bool caller_identify(struct caller *caller)
{
    caller->role = ROLE_ADMINISTRATOR; // lowered by the token and by the account
    bool is_valid = caller->token != NULL ? token_find(caller)
                                          : caller->session != NULL && session_find(caller);
    enum role most = is_valid ? account_role(caller->user) : ROLE_NONE;
    if (most < caller->role)
        caller->role = most;
    return caller->role != ROLE_NONE;
}

bool caller_is_still_allowed(const struct request *request)
{
    struct caller now = request->caller;
    return caller_identify(&now) && now.role >= request->match.route->role;
}
