// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/sessions.h"

#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"

static int open_folder(void)
{
    return open(STATE_SESSIONS, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

// A stored user's is under another name than that of a host's account.
static const char *user_of(struct json_object *session)
{
    return json_string(session, json_string(session, "user_id") != NULL ? "stored_user" : "user");
}

static void make_room(int folder, const char *user)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    const char *oldest = NULL;
    int64_t oldest_ms = INT64_MAX;
    unsigned count = 0;
    state_list(folder, ".", DIGEST_LENGTH, &names);
    for (size_t i = 0; i < names.count; i++) {
        CLEANUP_JSON struct json_object *session = state_read_json(folder, names.each[i]);
        const char *owner = user_of(session);
        int64_t until_ms = member_number(session, "until_ms");
        if (owner == NULL || until_ms <= state_clock_ms()) {
            unlinkat(folder, names.each[i], 0);
        } else if (strcmp(owner, user) == 0) {
            count++;
            oldest = until_ms < oldest_ms ? names.each[i] : oldest;
            oldest_ms = until_ms < oldest_ms ? until_ms : oldest_ms;
        }
    }
    if (oldest != NULL && count >= WEB_SESSIONS_PER_USER)
        unlinkat(folder, oldest, 0);
}

bool session_create(struct caller *caller, char secret[SECRET_LENGTH + 1])
{
    char name[DIGEST_LENGTH + 1];
    CLEANUP_CLOSE int lock = state_lock(STATE_SESSIONS "/lock");
    CLEANUP_CLOSE int folder = lock >= 0 ? open_folder() : -1;
    if (folder < 0)
        return false;
    make_room(folder, caller->user);
    state_random(secret, SECRET_LENGTH);
    state_random(caller->csrf, sizeof(caller->csrf) - 1);
    state_digest(secret, name);
    CLEANUP_JSON struct json_object *session = json_object_new_object();
    json_add_text(session, caller->id[0] != '\0' ? "stored_user" : "user", caller->user);
    json_add_text(session, "user_id", caller->id[0] != '\0' ? caller->id : NULL);
    json_add_text(session, "stamp", caller->stamp);
    json_add_text(session, "csrf", caller->csrf);
    json_add_number(session, "until_ms", (uint64_t)state_clock_ms() + WEB_SESSION_S * 1000ULL);
    return state_write_json(folder, name, session);
}

struct json_object *session_read(const char *secret)
{
    char name[DIGEST_LENGTH + 1];
    state_digest(secret, name);
    CLEANUP_CLOSE int folder = open_folder();
    return state_read_json(folder, name);
}

bool session_amend(const char *secret, const char *member, const char *value)
{
    char name[DIGEST_LENGTH + 1];
    state_digest(secret, name);
    CLEANUP_CLOSE int lock = state_lock(STATE_SESSIONS "/lock");
    CLEANUP_CLOSE int folder = lock >= 0 ? open_folder() : -1;
    CLEANUP_JSON struct json_object *session = state_read_json(folder, name);
    if (session == NULL)
        return false;
    json_add_text(session, member, value);
    return state_write_json(folder, name, session);
}

bool session_find(struct caller *caller)
{
    CLEANUP_JSON struct json_object *session = session_read(caller->session);
    const char *user = user_of(session), *csrf = json_string(session, "csrf");
    if (user == NULL || csrf == NULL || member_number(session, "until_ms") <= state_clock_ms())
        return false;
    text_copy(caller->user, sizeof(caller->user), user);
    text_copy(caller->id, sizeof(caller->id), json_text(session, "user_id"));
    text_copy(caller->stamp, sizeof(caller->stamp), json_text(session, "stamp"));
    text_copy(caller->csrf, sizeof(caller->csrf), csrf);
    return true;
}

void session_delete(const char *secret)
{
    char name[DIGEST_LENGTH + 1];
    state_digest(secret, name);
    CLEANUP_CLOSE int lock = state_lock(STATE_SESSIONS "/lock"); // or an amendment could revive it
    CLEANUP_CLOSE int folder = open_folder();
    (void)lock;
    unlinkat(folder, name, 0);
}
