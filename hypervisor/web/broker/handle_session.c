// SPDX-License-Identifier: Apache-2.0
// Logging in and out.
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/handlers.h"
#include "hypervisor/web/broker/login_limit.h"
#include "hypervisor/web/broker/sessions.h"

// --- attempts ------------------------------------------------------------------------------------

// Directory services ignore the letter case of names.
static uint64_t hash_of(const char *text)
{
    char lower[USER_NAME_BYTES], digits[DIGEST_LENGTH + 1];
    text_copy(lower, sizeof(lower), text);
    for (char *letter = lower; *letter != '\0'; letter++)
        *letter = (char)tolower((unsigned char)*letter);
    state_digest(lower, digits);
    digits[16] = '\0';
    return strtoull(digits, NULL, 16);
}

// One IPv6 client has a whole /64.
static uint64_t hash_of_address(const char *address)
{
    struct in6_addr bytes;
    uint64_t prefix;
    if (inet_pton(AF_INET6, address, &bytes) != 1)
        return hash_of(address);
    memcpy(&prefix, &bytes, sizeof(prefix));
    return prefix;
}

// As login_limit_admit. If the attempts cannot be counted, none is allowed.
static unsigned count_attempt(const char *address, const char *user, bool has_succeeded)
{
    CLEANUP_FREE struct login_limit *limit = memory_new(sizeof(*limit));
    CLEANUP_CLOSE int file = state_lock(STATE_RUN "/logins");
    unsigned wait_s = 0;
    if (file < 0 || pread(file, limit, sizeof(*limit), 0) < 0)
        return WEB_LOGIN_PERIOD_S;
    if (has_succeeded)
        login_limit_forgive(limit, hash_of_address(address), hash_of(user));
    else
        wait_s =
            login_limit_admit(limit, hash_of_address(address), hash_of(user), state_clock_ms());
    return pwrite(file, limit, sizeof(*limit), 0) == sizeof(*limit) ? wait_s : WEB_LOGIN_PERIOD_S;
}

static bool authenticate_in_turn(struct caller *caller, const char *password)
{
    TEXT(path, PATH_MAX);
    text_add(&path, STATE_RUN "/login-turn-%d", getpid() % WEB_LOGINS_AT_ONCE);
    CLEANUP_CLOSE int turn = state_lock(path.bytes);
    return turn >= 0 && account_authenticate(caller->user, password, caller->address);
}

// --- handlers ------------------------------------------------------------------------------------

static struct json_object *describe(const struct caller *caller)
{
    char node[HOST_NAME_MAX + 1];
    struct json_object *session = json_object_new_object();
    state_node_name(node);
    json_add_text(session, "user", caller->user);
    json_add_text(session, "role", role_name(caller->role));
    json_add_text(session, "node", node);
    json_add_text(session, "csrf_token", caller->csrf[0] != '\0' ? caller->csrf : NULL);
    return session;
}

static void refuse_for(struct request *request, unsigned wait_s)
{
    struct json_object *head = json_object_new_object();
    TEXT(sentence, 100);
    text_add(&sentence, "too many failed logins; try again in %u s", wait_s);
    json_add_number(head, "retry_s", wait_s);
    request_reply_json(request, 429, members_error(429, CODE_NONE, sentence.bytes), head);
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
    request_record(request, EVENT_INFO, "web.login", NULL, "Logged in as %s",
                   role_name(request->caller.role));
    request_reply_json(request, 200, describe(&request->caller), head);
}

void handle_login(struct request *request)
{
    struct caller *caller = &request->caller;
    char typed[USER_NAME_BYTES];
    const char *user = fields_value(request->values, "user");
    text_copy(typed, sizeof(typed), user + strspn(user, " \t"));
    for (size_t end = strlen(typed); end > 0 && isspace((unsigned char)typed[end - 1]);)
        typed[--end] = '\0';
    unsigned wait_s = count_attempt(caller->address, typed, false);
    if (wait_s > 0) {
        refuse_for(request, wait_s);
        return;
    }
    text_copy(caller->user, sizeof(caller->user), typed);
    if (!authenticate_in_turn(caller, fields_value(request->values, "password"))) {
        // An unknown name may be a password in the wrong field.
        if (!account_exists(caller->user))
            caller->user[0] = '\0';
        request_record(request, EVENT_WARNING, "web.login", NULL, "A login failed");
        request_refuse(request, 401, "wrong user name or password");
        return;
    }
    caller->role = account_role(caller->user);
    if (caller->role == ROLE_NONE) {
        request_record(request, EVENT_WARNING, "web.login", NULL,
                       "A login was refused because the account has no role");
        request_refuse(request, 403,
                       "%s has no role; add the account to the group lunvm-viewer, "
                       "lunvm-operator or lunvm-admin",
                       caller->user);
        return;
    }
    count_attempt(caller->address, typed, true);
    begin_session(request);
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
