// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/tokens.h"

#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/store/record.h"
#include "hypervisor/store/store.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/state.h"

#define PREFIX "lunvm_" // then the ID, "_" and the secret

enum { ROLE_BYTES = 32, LOOKUP_MS = 2000, ASK_MS = 4000, DAY_MS = 24 * 3600 * 1000 };

struct token {
    struct json_object *stored;
    char id[ID_LENGTH + 1], name[TOKEN_NAME_BYTES + 1];
    char user[USER_NAME_BYTES], user_id[ID_LENGTH + 1];
    char role[ROLE_BYTES];
    uint64_t created_ms;
    struct layout_optional expires_ms;
    char digest[DIGEST_LENGTH + 1];
};

static const struct layout token_layout =
    LAYOUT(struct token, LAYOUT_MEMBER(struct token, id, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct token, name, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct token, user, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct token, user_id, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct token, role, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct token, created_ms, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct token, expires_ms, LAYOUT_OPTIONAL),
           LAYOUT_MEMBER(struct token, digest, LAYOUT_TEXT, .is_required = true));

static void token_release(struct token *token)
{
    layout_release(&token_layout, token);
}

#define TOKEN(name) __attribute__((cleanup(token_release))) struct token name = {.created_ms = 0}

// --- in the store --------------------------------------------------------------------------------

// That of a stored user's token differs, so that it never passes for the token of a host's account.
static void make_digest(const char *secret, bool is_of_stored_user, char digest[DIGEST_LENGTH + 1])
{
    TEXT(input, 256);
    text_add(&input, "%s%s", is_of_stored_user ? "stored " : "", secret);
    state_digest(input.bytes, digest);
}

static struct json_object *describe(const struct token *token)
{
    struct json_object *shown = json_object_new_object();
    json_add_text(shown, "id", token->id);
    json_add_text(shown, "name", token->name);
    json_add_text(shown, "user", token->user);
    json_add_text(shown, "role", token->role);
    json_add_number(shown, "created_ms", token->created_ms);
    json_add_text(shown, "expires_ms", NULL);
    if (token->expires_ms.is_set)
        json_add_number(shown, "expires_ms", token->expires_ms.value);
    return shown;
}

// `value` may be NULL. One that is damaged is no token.
static bool parse(struct json_object *value, const char *id, struct token *token)
{
    TEXT(ignored, 1); // a damaged token is refused
    return layout_read(&token_layout, value, token, &ignored) && strcmp(token->id, id) == 0;
}

static bool belongs_to(const struct token *token, const struct caller *owner)
{
    return owner == NULL ||
           (strcmp(token->user, owner->user) == 0 && strcmp(token->user_id, owner->id) == 0);
}

static int status_of(const struct text *why)
{
    return why->code == CODE_VOLUME_FULL ? 507 : 503;
}

int token_list(const struct caller *owner, struct json_object **tokens, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *all = json_object_new_array();
    STORE(store);
    if (!record_list(&token_records, &ids, why) || !store_open(&store, why))
        return status_of(why);
    for (size_t i = 0; i < ids.count; i++) {
        RECORD(record);
        TOKEN(token);
        TEXT(problem, STORE_WHY_BYTES);
        if (!record_find_in(&record, &store, &token_records, ids.each[i], &problem) &&
            !record.is_damaged) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return status_of(why);
        }
        if (parse(record.value, ids.each[i], &token) && belongs_to(&token, owner))
            json_object_array_add(all, describe(&token));
    }
    *tokens = json_object_get(all);
    return 0;
}

static int check_new(const char *name, const struct caller *owner, uint64_t days, struct text *why)
{
    CLEANUP_JSON struct json_object *present = NULL;
    if (name[0] == '\0' || strlen(name) > TOKEN_NAME_BYTES) {
        text_add(why, "the name of a token has 1 to %d bytes", TOKEN_NAME_BYTES);
        return 400;
    }
    if (days == 0 || (days > TOKEN_DAYS_MAX && days != TOKEN_NEVER)) {
        text_add(why, "a token expires after 1 to %d days", TOKEN_DAYS_MAX);
        return 400;
    }
    int status = token_list(owner, &present, why);
    if (status != 0 || json_object_array_length(present) < WEB_TOKENS_PER_USER)
        return status;
    text_add(why, "%s has %d tokens; revoke one first", owner->user, WEB_TOKENS_PER_USER);
    return 409;
}

int token_create(const char *name, const struct caller *owner, enum role role, uint64_t days,
                 struct json_object **token, struct text *why)
{
    char random[SECRET_LENGTH + 1];
    RECORD(record);
    TOKEN(made);
    TEXT(secret, 128);
    int status = check_new(name, owner, days, why);
    if (status != 0)
        return status;
    state_random(made.id, ID_LENGTH);
    state_random(random, SECRET_LENGTH);
    text_add(&secret, PREFIX "%s_%s", made.id, random);
    make_digest(secret.bytes, owner->id[0] != '\0', made.digest);
    text_copy(made.name, sizeof(made.name), name);
    text_copy(made.user, sizeof(made.user), owner->user);
    text_copy(made.user_id, sizeof(made.user_id), owner->id);
    text_copy(made.role, sizeof(made.role), role_name(role));
    made.created_ms = (uint64_t)state_time_ms();
    if (days != TOKEN_NEVER)
        made.expires_ms = (struct layout_optional){true, made.created_ms + days * DAY_MS};
    if (!record_take(&record, &token_records, made.id, true, why) ||
        !record_store(&record, &token_layout, &made, why))
        return status_of(why);
    *token = describe(&made);
    json_add_text(*token, "secret", secret.bytes);
    return 0;
}

static void forget_copy(const char *id)
{
    TEXT(path, PATH_MAX);
    text_add(&path, STATE_TOKENS "/%s", id);
    unlink(path.bytes);
}

// A viewer's token can only look, and give itself up.
static bool may_revoke(const struct caller *caller, const struct token *token)
{
    if (caller == NULL || caller->token == NULL ||
        strncmp(caller->token + strlen(PREFIX), token->id, ID_LENGTH) == 0)
        return true;
    return caller->best_role > ROLE_VIEWER && role_parse(token->role) <= caller->best_role;
}

// A full volume may have no space for the lock, which release 0.3.0 has not made.
static bool take(struct record *record, const char *id, struct text *why)
{
    TEXT(ignored, 1); // the second attempt says why
    return record_take_any(record, &token_records, id, &ignored) ||
           record_find(record, &token_records, id, why);
}

// A failure, as on a full volume, must not keep the token valid.
static void note_revocation(const char *id)
{
    RECORD(record);
    TEXT(why, STORE_WHY_BYTES);
    TEXT(sentence, EVENT_MESSAGE_BYTES);
    bool is_marked = host_step_mark_revoked(id, &why);
    if (record_take(&record, &revocation_records, id, true, &why) && record_save(&record, &why) &&
        is_marked)
        return;
    text_add(&sentence,
             "A restore of the settings, or a host's copy, may bring back the revoked token %s: %s",
             id, why.bytes);
    event_post(NULL, &(struct event_post){
                         .kind = "web.token", .message = sentence.bytes, .level = EVENT_WARNING});
}

// A host that cannot read the store asks all others before it accepts its copy (rule 103).
static void tell_hosts(const char *id)
{
    static struct nodes nodes;
    TEXT(why, STORE_WHY_BYTES);
    TEXT(sentence, EVENT_MESSAGE_BYTES);
    forget_copy(id);
    if (nodes_read_if_running(&nodes, &why) &&
        (nodes.count == 0 || host_step_run_everywhere("revoke", id, &why)))
        return;
    text_add(&sentence, "Not every host has learned that the token %s is revoked: %s", id,
             why.bytes);
    event_post(NULL, &(struct event_post){
                         .kind = "web.token", .message = sentence.bytes, .level = EVENT_WARNING});
}

int token_revoke(const char *id, const struct caller *caller, struct json_object **token,
                 struct text *why)
{
    const struct caller *owner =
        caller != NULL && caller->role != ROLE_ADMINISTRATOR ? caller : NULL;
    RECORD(record);
    TOKEN(found);
    if (state_is_digits(id, ID_LENGTH) && !take(&record, id, why))
        return status_of(why);
    if (!parse(record.value, id, &found) || !belongs_to(&found, owner)) {
        text_add(why, "there is no token with the ID '%.40s'", id);
        return 404;
    }
    if (!may_revoke(caller, &found)) {
        text_add(why, "a token with the role %s cannot revoke that token; log in with a password",
                 role_name(caller->best_role));
        return 403;
    }
    note_revocation(id);
    if (!record_remove(&record, why))
        return status_of(why);
    record_close(&record);
    tell_hosts(id);
    *token = describe(&found);
    return 0;
}

int token_revoke_all(const char *user, const char *user_id, size_t *count, struct text *why)
{
    struct caller owner = {.role = ROLE_NONE};
    CLEANUP_JSON struct json_object *tokens = NULL;
    text_copy(owner.user, sizeof(owner.user), user);
    text_copy(owner.id, sizeof(owner.id), user_id);
    int status = token_list(&owner, &tokens, why);
    for (size_t i = 0; i < json_length(tokens) && status == 0; i++) {
        CLEANUP_JSON struct json_object *revoked = NULL;
        TEXT(problem, STORE_WHY_BYTES);
        status = token_revoke(json_text(json_at(tokens, i), "id"), NULL, &revoked, &problem);
        if (status == 404) // another command has revoked it
            status = 0;
        else if (status != 0)
            text_fail(why, problem.code, "%s", problem.bytes);
    }
    *count += json_length(tokens);
    return status;
}

// --- checking one --------------------------------------------------------------------------------

// The token; an empty object if the store has none; NULL if that cannot be told.
static struct json_object *look_up(const void *id)
{
    RECORD(record);
    TEXT(ignored, 1); // the caller is told that the answer is unknown
    if (!record_find(&record, &token_records, id, &ignored) && !record.is_damaged)
        return NULL;
    return record.value != NULL ? json_object_get(record.value) : json_object_new_object();
}

static bool is_in_cluster(void)
{
    static struct nodes nodes;
    TEXT(ignored, 1); // a corosync that does not answer still runs
    return !nodes_read_if_running(&nodes, &ignored) || nodes.count > 0;
}

static struct json_object *ask_hosts(const void *id)
{
    struct json_object *answer = json_object_new_object();
    TEXT(why, STORE_PROBLEM_BYTES);
    json_add_flag(answer, "vouch", host_step_run_everywhere("vouch", id, &why));
    json_add_text(answer, "why", why.bytes);
    return answer;
}

// This host may have missed the token's revocation. Its corosync may have stopped since the copy.
static bool may_use_copy(struct json_object *copy, const char *id)
{
    if (!json_flag(copy, "is_of_cluster") && !is_in_cluster())
        return true;
    CLEANUP_JSON struct json_object *answer = background_run(ask_hosts, id, ASK_MS);
    if (!json_flag(answer, "vouch"))
        escape_fprintf(stderr, "token %s is refused while the settings are out of reach: %s\n", id,
                       json_text_or(answer, "why", "the other hosts have not answered in time"));
    return json_flag(answer, "vouch");
}

bool token_find(struct caller *caller)
{
    char id[ID_LENGTH + 1], digest[DIGEST_LENGTH + 1];
    if (strncmp(caller->token, PREFIX, strlen(PREFIX)) != 0)
        return false;
    text_copy(id, sizeof(id), caller->token + strlen(PREFIX));
    if (!state_is_digits(id, ID_LENGTH))
        return false;
    CLEANUP_CLOSE int copies = open(STATE_TOKENS, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_JSON struct json_object *copy = state_read_json(copies, id);
    // In a child, because a LUN can hang for seconds before the daemon reports it.
    CLEANUP_JSON struct json_object *stored = background_run(look_up, id, LOOKUP_MS);
    TOKEN(token);
    caller->is_degraded = stored == NULL;
    if (!parse(stored != NULL ? stored : copy, id, &token)) {
        forget_copy(id);
        return false;
    }
    make_digest(caller->token, token.user_id[0] != '\0', digest);
    if (!state_secrets_equal(token.digest, digest) ||
        (token.expires_ms.value != 0 && token.expires_ms.value <= (uint64_t)state_time_ms()))
        return false;
    if (stored == NULL && !may_use_copy(copy, id))
        return false;
    if (copy == NULL) {
        json_add_flag(stored, "is_of_cluster", is_in_cluster());
        state_write_json(copies, id, stored);
    }
    text_copy(caller->user, sizeof(caller->user), token.user);
    text_copy(caller->id, sizeof(caller->id), token.user_id);
    caller->role = caller->is_degraded ? ROLE_VIEWER : role_parse(token.role);
    return true;
}
