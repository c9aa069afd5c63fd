// SPDX-License-Identifier: Apache-2.0
// Logging in and out.
#include <errno.h>

#include "base/host/node_name.h"
#include "base/json.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/caller.h"
#include "hypervisor/web/broker/people.h"
#include "hypervisor/web/broker/sessions.h"
#include "hypervisor/web/handlers/handlers.h"
#include "hypervisor/web/handlers/login.h"

static struct json_object *describe(const struct caller *caller)
{
    char node[HOST_NAME_MAX + 1];
    struct json_object *session = json_object_new_object();
    state_node_name(node);
    json_add_text(session, "user", caller->user);
    json_add_text(session, "role", role_name(caller->role));
    json_add_text(session, "node", node);
    json_add_text(session, "csrf_token", caller->csrf[0] != '\0' ? caller->csrf : NULL);
    if (caller->must_enrol)
        json_add_flag(session, "must_set_up_totp", true);
    access_describe(caller, session);
    return session;
}

static void begin_session(struct request *request)
{
    char secret[SECRET_LENGTH + 1];
    if (!session_create(&request->caller, secret)) {
        request_refuse_errno(request, STATE_SESSIONS, errno);
        return;
    }
    struct json_object *head = json_object_new_object();
    json_add_text(head, "session", secret);
    request_record(request, EVENT_INFO, "web.login", NULL, "Logged in as %s%s",
                   role_name(request->caller.best_role),
                   request->caller.best_role > request->caller.role ? " of some VMs" : "");
    request_reply_json(request, 200, describe(&request->caller), head);
}

// The cause would tell a stranger about the volumes.
static void refuse_unchecked(struct request *request)
{
    request_refuse(request, 503,
                   "this node cannot read the cluster's users; log in on another, or as root "
                   "through `ssh -L`, or run `lunvm settings show` and `lunvm-web user list` here");
}

// root's password is meant for the host's own keyboard, and sshd refuses it from the network too.
static bool check_origin(struct request *request, const struct people *people, const char *typed)
{
    char name[USER_NAME_BYTES];
    return people_is_stored(people_find(people, typed, name)) || !account_is_root(name) ||
           node_name_is_loopback(request->caller.address) || !people_have_administrator(people) ||
           request_refuse(request, 403,
                          "root can log in only from the host itself, for example through `ssh "
                          "-L`; use another administrator");
}

void handle_login(struct request *request)
{
    struct caller *caller = &request->caller;
    char name[USER_NAME_BYTES];
    PEOPLE(people);
    const char *typed = fields_value(request->values, "user");
    people_store_read(&people, PEOPLE_ASK_HOSTS);
    people_find(&people, typed, name);
    if (people.source == PEOPLE_DELAYED && !caller_may_log_in(name, &people))
        people_store_read(&people, PEOPLE_WAIT); // so that load alone refuses nobody
    // The first checks keep the answer from depending on the password. PAM may change the name.
    if (!caller_may_log_in(name, &people)) {
        refuse_unchecked(request);
        return;
    }
    if (!check_origin(request, &people, typed) || !login_check(request, typed, &people, 401) ||
        !check_origin(request, &people, caller->user))
        return;
    if (!caller_may_log_in(caller->user, &people)) {
        refuse_unchecked(request);
        return;
    }
    if (caller_find_roles(caller, &people, ROLE_ADMINISTRATOR)) {
        begin_session(request);
        return;
    }
    bool is_disabled = people_find(&people, caller->user, name)->disabled;
    request_record(request, EVENT_WARNING, "web.login", NULL,
                   "A login was refused because the account %s",
                   is_disabled ? "is disabled" : "has no role");
    request_refuse(request, 403,
                   is_disabled ? "%s is disabled"
                   : caller->id[0] != '\0'
                       ? "%s has no role; an administrator can give one under Users"
                       : "%s has no role; add the account to the group lunvm-viewer, "
                         "lunvm-operator or lunvm-admin, or give it a permission under Users",
                   caller->user);
}

void handle_session(struct request *request)
{
    request_reply_json(request, 200, describe(&request->caller), NULL);
}

void handle_logout(struct request *request)
{
    if (request->caller.session == NULL) {
        request_refuse(request, 409, "a token has no session; revoke the token instead");
        return;
    }
    struct json_object *head = json_object_new_object();
    session_delete(request->caller.session);
    json_add_text(head, "session", "");
    request_record(request, EVENT_INFO, "web.logout", NULL, "Logged out");
    request_reply_json(request, 204, NULL, head);
}
