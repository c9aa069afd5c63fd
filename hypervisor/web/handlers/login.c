// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/handlers/login.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/login_limit.h"
#include "hypervisor/web/broker/people.h"
#include "hypervisor/web/handlers/totp.h"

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

// Counts an attempt. On false it has refused the request.
static bool admit(struct request *request, const char *address, const char *user)
{
    unsigned wait_s = count_attempt(address, user, false);
    if (wait_s == 0)
        return true;
    struct json_object *head = json_object_new_object();
    TEXT(sentence, 100);
    text_add(&sentence, "too many failed logins; try again in %u s", wait_s);
    json_add_number(head, "retry_s", wait_s);
    request_reply_json(request, 429, members_error(429, CODE_NONE, sentence.bytes), head);
    return false;
}

// --- credentials ---------------------------------------------------------------------------------

// PAM may change the name, and the entry then is that of the new one.
static bool check_password(struct caller *caller, const char *password, const struct people *people,
                           const struct user **entry)
{
    char known[USER_NAME_BYTES];
    TEXT(path, PATH_MAX);
    text_add(&path, STATE_RUN "/login-turn-%d", getpid() % WEB_LOGINS_AT_ONCE);
    CLEANUP_CLOSE int turn = state_lock(path.bytes);
    if (turn < 0)
        return false;
    if (people_is_stored(*entry))
        return people_check_password(*entry, password);
    if (!account_authenticate(caller->user, password, caller->address))
        return false;
    text_copy(known, sizeof(known), caller->user);
    *entry = people_find(people, known, caller->user);
    return !people_is_stored(*entry);
}

// Codes have a limit for the user at all addresses together. Only a caller who knows the password
// gets this far, so no stranger can use it to lock the user out.
static bool check_code(struct request *request, const struct user *entry, int status)
{
    const char *code = fields_value(request->values, "code"), *user = request->caller.user;
    TEXT(everywhere, USER_NAME_BYTES + 8);
    TEXT(why, 100);
    text_add(&everywhere, "code %s", user);
    if (code == NULL || code[0] == '\0') {
        text_fail(&why, CODE_API_SECOND_FACTOR, "the code of your authenticator app is needed");
        return request_refuse_why(request, status, &why);
    }
    if (!admit(request, everywhere.bytes, user))
        return false;
    int64_t step = totp_find_step(entry->totp, code);
    if (step >= 0 && totp_use_step(entry, step)) {
        count_attempt(everywhere.bytes, user, true);
        return true;
    }
    request_record(request, EVENT_WARNING, "web.login", NULL,
                   "A login failed with the right password and a wrong or used code");
    text_fail(&why, CODE_API_SECOND_FACTOR,
              step >= 0 ? "this code has been used; wait for the next one" : "wrong code");
    return request_refuse_why(request, status, &why);
}

bool login_check(struct request *request, const char *typed, const struct people *people,
                 int status)
{
    struct caller *caller = &request->caller;
    char name[USER_NAME_BYTES];
    const struct user *entry = people_find(people, typed, name);
    if (!admit(request, caller->address, name))
        return false;
    text_copy(caller->user, sizeof(caller->user), name);
    if (!check_password(caller, fields_value(request->values, "password"), people, &entry)) {
        // An unknown name may be a password in the wrong field.
        if (entry->name[0] == '\0' && !account_exists(caller->user))
            caller->user[0] = '\0';
        request_record(request, EVENT_WARNING, "web.login", NULL, "A login failed");
        return request_refuse(request, status,
                              status == 401 ? "wrong user name or password" : "wrong password");
    }
    if (entry->totp[0] != '\0' && !check_code(request, entry, status))
        return false;
    count_attempt(caller->address, name, true);
    text_copy(caller->id, sizeof(caller->id), entry->id);
    text_copy(caller->stamp, sizeof(caller->stamp), entry->stamp);
    return true;
}
