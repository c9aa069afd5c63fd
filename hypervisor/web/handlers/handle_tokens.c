// SPDX-License-Identifier: Apache-2.0
// Listing, creating and revoking API tokens.
#include <stdlib.h>
#include <sys/param.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/tokens.h"
#include "hypervisor/web/handlers/handlers.h"

static const struct caller *whose(const struct caller *caller)
{
    return caller->role == ROLE_ADMINISTRATOR ? NULL : caller;
}

void handle_tokens(struct request *request)
{
    struct json_object *tokens;
    TEXT(why, PATH_MAX);
    int status = token_list(whose(&request->caller), &tokens, &why);
    if (status != 0)
        request_refuse_why(request, status, &why);
    else
        request_reply_json(request, 200, tokens, NULL);
}

static bool may_create(struct request *request, enum role role)
{
    // A stolen token could otherwise outlive its revocation.
    if (request->caller.token != NULL)
        return request_refuse(request, 403, "a token cannot create tokens; log in with a password");
    if (role == ROLE_NONE)
        return request_refuse(request, 400, "'role' must be viewer, operator or administrator");
    if (role > request->caller.best_role)
        return request_refuse(request, 403, "a token cannot have a higher role than its user");
    return true;
}

void handle_token_create(struct request *request)
{
    const char *name = fields_value(request->values, "name");
    const char *wanted = fields_value(request->values, "role");
    const char *days = fields_value(request->values, "expires_days");
    bool is_forever = json_object_object_get_ex(request->values, "never_expires", NULL);
    enum role role = wanted != NULL ? role_parse(wanted) : ROLE_VIEWER;
    struct json_object *token;
    TEXT(why, PATH_MAX);
    if (!may_create(request, role))
        return;
    if (is_forever && days != NULL) {
        request_refuse(request, 400, "give either 'expires_days' or 'never_expires'");
        return;
    }
    uint64_t count =
        days != NULL ? MIN(strtoull(days, NULL, 10), TOKEN_NEVER - 1) : TOKEN_DAYS_DEFAULT;
    int status =
        token_create(name, &request->caller, role, is_forever ? TOKEN_NEVER : count, &token, &why);
    if (status != 0) {
        request_refuse_why(request, status, &why);
        return;
    }
    request_record(request, EVENT_INFO, "web.token", NULL, "Created the %s token %s (%s)",
                   role_name(role), json_string(token, "id"), name);
    request_reply_json(request, 201, token, NULL);
}

void handle_token_revoke(struct request *request)
{
    const char *id = route_parameter(&request->match, "id");
    CLEANUP_JSON struct json_object *token = NULL;
    TEXT(why, PATH_MAX);
    int status = token_revoke(id, &request->caller, &token, &why);
    if (status != 0) {
        request_refuse_why(request, status, &why);
        return;
    }
    request_record(request, EVENT_INFO, "web.token", NULL, "Revoked the token %s (%s) of %s", id,
                   json_string(token, "name"), json_string(token, "user"));
    request_reply_json(request, 204, NULL, NULL);
}
