// SPDX-License-Identifier: Apache-2.0
// Users and their permissions, for administrators; and the caller's own password and second factor.
#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/broker/people.h"
#include "hypervisor/web/broker/people_store.h"
#include "hypervisor/web/broker/policy.h"
#include "hypervisor/web/broker/sessions.h"
#include "hypervisor/web/handlers/handlers.h"
#include "hypervisor/web/handlers/login.h"
#include "hypervisor/web/handlers/totp.h"

#define NEW_KEY "new_totp" // a member of the session, until a code confirms it

static bool is_route(const struct request *request, const char *id)
{
    return strcmp(request->match.route->id, id) == 0;
}

// A change of the caller's own credentials ends all their sessions but this one.
static void apply(struct request *request, struct people_change *change)
{
    const struct caller *caller = &request->caller;
    TEXT(said, 2 * PATH_MAX);
    int status = people_apply(change, &said);
    if (status != 0) {
        request_refuse_why(request, status, &said);
        return;
    }
    if (caller->session != NULL && change->group == NULL &&
        strcmp(json_text(change->described, "name"), caller->user) == 0)
        session_amend(caller->session, "stamp", change->stamp);
    request_record(request, EVENT_INFO, "web.user", NULL, "%s", said.bytes);
    request_reply_json(request, 200, change->described, NULL);
}

// --- for administrators --------------------------------------------------------------------------

static void list(struct request *request, int (*find)(struct json_object **all, struct text *why))
{
    struct json_object *users;
    TEXT(why, 2 * PATH_MAX);
    int status = find(&users, &why);
    if (status != 0)
        request_refuse_why(request, status, &why);
    else
        request_reply_json(request, 200, users, NULL);
}

static enum people_action action_of(const struct request *request)
{
    static const char *const ids[] = {
        [PEOPLE_CREATE] = "createUser",
        [PEOPLE_DELETE] = "deleteUser",
        [PEOPLE_SET_PASSWORD] = "setUserPassword",
        [PEOPLE_DISABLE] = "disableUser",
        [PEOPLE_ENABLE] = "enableUser",
        [PEOPLE_RESET_TOTP] = "resetUserTotp",
        [PEOPLE_GRANT] = "grantPermission",
        [PEOPLE_REVOKE] = "revokePermission",
    };
    enum people_action action = 0;
    for (; ids[action] == NULL || !is_route(request, ids[action]); action++)
        CHECK(action < PEOPLE_REVOKE);
    return action;
}

void handle_users(struct request *request)
{
    const char *user = route_parameter(&request->match, "user");
    if (is_route(request, "listUsers")) {
        list(request, people_list);
        return;
    }
    apply(request, &(struct people_change){
                       .action = action_of(request),
                       .user = user != NULL ? user : fields_value(request->values, "name"),
                       .secret = fields_value(request->values, "password"),
                       .role = fields_value(request->values, "role"),
                       .folder = fields_value(request->values, "folder"),
                       .tag = fields_value(request->values, "tag"),
                   });
}

void handle_groups(struct request *request)
{
    if (is_route(request, "listGroups")) {
        list(request, people_list_groups);
        return;
    }
    apply(request, &(struct people_change){
                       .action = is_route(request, "grantGroup") ? PEOPLE_GRANT : PEOPLE_REVOKE,
                       .group = route_parameter(&request->match, "group"),
                       .role = fields_value(request->values, "role"),
                       .folder = fields_value(request->values, "folder"),
                       .tag = fields_value(request->values, "tag"),
                   });
}

void handle_policy(struct request *request)
{
    const char *rule = fields_value(request->values, "second_factor");
    struct json_object *policy;
    TEXT(said, 2 * PATH_MAX);
    int status = rule != NULL ? policy_set(rule, &policy, &said) : policy_read(&policy, &said);
    if (status != 0) {
        request_refuse_why(request, status, &said);
        return;
    }
    if (rule != NULL)
        request_record(request, EVENT_INFO, "web.user", NULL, "%s", said.bytes);
    request_reply_json(request, 200, policy, NULL);
}

// --- the caller's own account --------------------------------------------------------------------

static void begin_totp(struct request *request)
{
    CLEANUP_JSON struct json_object *key = totp_make_key(request->caller.user);
    if (key == NULL)
        request_refuse(request, 500, "cannot make a key or its QR code");
    else if (!session_amend(request->caller.session, NEW_KEY, json_text(key, "key")))
        request_refuse_errno(request, STATE_SESSIONS, errno);
    else
        request_reply_json(request, 200, json_object_get(key), NULL);
}

static void confirm_totp(struct request *request)
{
    CLEANUP_JSON struct json_object *session = session_read(request->caller.session);
    const char *key = json_string(session, NEW_KEY);
    int64_t step = key != NULL ? totp_find_step(key, fields_value(request->values, "code")) : -1;
    if (key == NULL) {
        request_refuse(request, 409, "this session has asked for no key; begin again");
    } else if (step < 0) {
        request_refuse(request, 400,
                       "wrong code; check that the clocks of the phone and of this host are right");
    } else {
        session_amend(request->caller.session, NEW_KEY, NULL);
        apply(request, &(struct people_change){.action = PEOPLE_SET_TOTP,
                                               .user = request->caller.user,
                                               .secret = key,
                                               .totp_step = step});
    }
}

// A session that was left open must not suffice to take the account over.
static void change_credentials(struct request *request, const struct people *people)
{
    char user[USER_NAME_BYTES];
    text_copy(user, sizeof(user), request->caller.user);
    if (!login_check(request, user, people, 403))
        return;
    if (is_route(request, "beginTotp"))
        begin_totp(request);
    else if (is_route(request, "removeTotp"))
        apply(request, &(struct people_change){.action = PEOPLE_RESET_TOTP, .user = user});
    else
        apply(request,
              &(struct people_change){.action = PEOPLE_SET_PASSWORD,
                                      .user = user,
                                      .secret = fields_value(request->values, "new_password")});
}

void handle_account(struct request *request)
{
    char name[USER_NAME_BYTES];
    PEOPLE(people);
    people_store_read(&people, PEOPLE_TAKE_COPY);
    const struct user *entry = people_find(&people, request->caller.user, name);
    if (is_route(request, "getAccount"))
        request_reply_json(request, 200, people_describe(&people, name, entry), NULL);
    else if (request->caller.session == NULL)
        request_refuse(request, 403, "a token cannot change its user; log in with a password");
    else if (is_route(request, "removeTotp") && people.totp_required)
        request_refuse(request, 409,
                       "this cluster requires a second factor; you can only replace it");
    else if (is_route(request, "confirmTotp"))
        confirm_totp(request);
    else
        change_credentials(request, &people);
}
