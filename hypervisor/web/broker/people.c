// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/people.h"

#include <crypt.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/tokens.h"

#define NAME_START "abcdefghijklmnopqrstuvwxyz0123456789"

enum { STORED_NAME_BYTES_MAX = 64 };
_Static_assert(PEOPLE_HASH_BYTES >= CRYPT_OUTPUT_SIZE, "any hash fits");

// --- entries -------------------------------------------------------------------------------------

bool people_is_stored(const struct user *user)
{
    return user != NULL && user->id[0] != '\0';
}

bool people_is_among(const struct user *entry, const struct account_groups *groups)
{
    const char *group = user_entry_group(entry->name);
    return group != NULL && entry->permissions.count > 0 && account_groups_have(groups, group);
}

static bool is_blank(const struct user *user)
{
    return user == NULL || user->deleted;
}

static void trim(const char *typed, bool lowers, char name[USER_NAME_BYTES])
{
    text_copy(name, USER_NAME_BYTES, typed + strspn(typed, " \t"));
    for (size_t end = strlen(name); end > 0 && isspace((unsigned char)name[end - 1]);)
        name[--end] = '\0';
    for (char *letter = name; lowers && *letter != '\0'; letter++)
        *letter = (char)tolower((unsigned char)*letter);
}

const struct user *people_find(const struct people *people, const char *typed,
                               char name[USER_NAME_BYTES])
{
    static const struct user unknown = {.deleted = true};
    trim(typed, true, name);
    if (!people_is_stored(people_get(people, name))) {
        trim(typed, false, name);
        account_spell(name);
    }
    const struct user *user = people_get(people, name);
    return user != NULL && user_entry_group(name) == NULL ? user : &unknown;
}

static bool is_granted_all(const struct user *user)
{
    bool is_granted = false;
    for (size_t i = 0; i < user->permissions.count; i++) {
        const struct grant *grant = user_grant_at(user, i);
        is_granted |= role_parse(grant->role) == ROLE_ADMINISTRATOR && grant->folder[0] == '\0' &&
                      grant->tag[0] == '\0';
    }
    return is_granted;
}

bool people_have_administrator(const struct people *people)
{
    CLEANUP_PATHS struct paths accounts = {.count = 0};
    for (size_t i = 0; i < people->users.count; i++) {
        const struct user *user = people_at(people, i);
        if (!user->disabled && is_granted_all(user) &&
            (people_is_stored(user) || user_entry_group(user->name) != NULL ||
             (account_is_valid(user->name) && !account_is_root(user->name))))
            return true;
    }
    account_list(&accounts);
    for (size_t i = 0; i < accounts.count; i++) {
        const struct user *entry = people_get(people, accounts.each[i]);
        ACCOUNT_GROUPS(groups);
        account_groups_read(accounts.each[i], &groups);
        if (!groups.is_root && account_role(&groups) == ROLE_ADMINISTRATOR &&
            (entry == NULL || !(entry->disabled || people_is_stored(entry))))
            return true;
    }
    return false;
}

// False if it fails. `setting` is a salt, or an earlier result.
static bool hash(const char *password, const char *setting, char hashed[CRYPT_OUTPUT_SIZE])
{
    CLEANUP_FREE struct crypt_data *work = memory_new(sizeof(*work));
    const char *result = setting != NULL ? crypt_rn(password, setting, work, sizeof(*work)) : NULL;
    text_copy(hashed, CRYPT_OUTPUT_SIZE, result != NULL ? result : "");
    return result != NULL;
}

bool people_check_password(const struct user *user, const char *password)
{
    char hashed[CRYPT_OUTPUT_SIZE];
    return hash(password, user->password, hashed) && state_secrets_equal(hashed, user->password);
}

static void describe_permissions(struct json_object *shown, const struct user *entry)
{
    struct json_object *permissions = json_add_array(shown, "permissions");
    for (size_t i = 0; i < entry->permissions.count; i++)
        json_object_array_add(permissions, layout_write(&grant_layout, user_grant_at(entry, i)));
}

static struct json_object *describe_group(const struct user *entry)
{
    struct json_object *shown = json_object_new_object();
    const char *name = user_entry_group(entry->name);
    json_add_text(shown, "name", name);
    json_add_flag(shown, "known", account_find_group(name) != NULL);
    describe_permissions(shown, entry);
    return shown;
}

struct json_object *people_describe(const struct people *people, const char *name,
                                    const struct user *user)
{
    struct json_object *shown = json_object_new_object();
    ACCOUNT_GROUPS(groups);
    if (!people_is_stored(user))
        account_groups_read(name, &groups);
    enum role by_group = account_role(&groups);
    json_add_text(shown, "name", name);
    json_add_flag(shown, "stored", people_is_stored(user));
    json_add_flag(shown, "disabled", user->disabled);
    json_add_flag(shown, "totp", user->totp[0] != '\0');
    json_add_text(shown, "group_role", by_group != ROLE_NONE ? role_name(by_group) : NULL);
    describe_permissions(shown, user);
    struct json_object *giving = NULL;
    for (size_t i = 0; i < people->users.count; i++) {
        if (!people_is_among(people_at(people, i), &groups))
            continue;
        giving = giving != NULL ? giving : json_add_array(shown, "groups");
        json_object_array_add(giving, describe_group(people_at(people, i)));
    }
    return shown;
}

static int by_name(const void *one, const void *other)
{
    return strcmp(json_text(*(struct json_object *const *)one, "name"),
                  json_text(*(struct json_object *const *)other, "name"));
}

int people_list(struct json_object **users, struct text *said)
{
    CLEANUP_PATHS struct paths members = {.count = 0};
    PEOPLE(people);
    if (!people_store_read_now(&people, said))
        return 503;
    *users = json_object_new_array();
    for (size_t i = 0; i < people.users.count; i++) {
        const struct user *user = people_at(&people, i);
        if (!is_blank(user) && user_entry_group(user->name) == NULL)
            json_object_array_add(*users, people_describe(&people, user->name, user));
    }
    account_list(&members);
    for (size_t i = 0; i < members.count; i++) {
        const struct user *user = people_get(&people, members.each[i]);
        if (is_blank(user))
            json_object_array_add(
                *users,
                people_describe(&people, members.each[i],
                                &(struct user){.disabled = user != NULL && user->disabled}));
    }
    json_object_array_sort(*users, by_name);
    return 0;
}

int people_list_groups(struct json_object **groups, struct text *said)
{
    PEOPLE(people);
    if (!people_store_read_now(&people, said))
        return 503;
    *groups = json_object_new_array();
    for (size_t i = 0; i < people.users.count; i++) {
        const struct user *entry = people_at(&people, i);
        if (user_entry_group(entry->name) != NULL && entry->permissions.count > 0)
            json_object_array_add(*groups, describe_group(entry));
    }
    json_object_array_sort(*groups, by_name);
    return 0;
}

// --- changes -------------------------------------------------------------------------------------

struct edit {
    const struct people_change *change;
    char name[USER_NAME_BYTES];
    struct people *people;
    struct user *entry;
    struct text *said;
    char deleted_id[ID_LENGTH + 1]; // after a deletion: what the user had, and was
    struct json_object *described;
    size_t revoked_count;
};

__attribute__((format(printf, 3, 4))) static int conclude(struct edit *edit, int status,
                                                          const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(edit->said, format, arguments);
    va_end(arguments);
    return status;
}

static void end_sessions(struct edit *edit)
{
    state_random(edit->entry->stamp, ID_LENGTH);
}

// An empty entry for the name, in place of any other.
static void renew_entry(struct edit *edit)
{
    edit->entry = people_get(edit->people, edit->name);
    if (edit->entry != NULL)
        layout_release(&user_layout, edit->entry);
    else
        edit->entry = layout_list_add(&edit->people->users, &user_layout);
    text_copy(edit->entry->name, sizeof(edit->entry->name), edit->name);
}

static int store_password(struct edit *edit)
{
    const char *password = edit->change->secret;
    char salt[CRYPT_GENSALT_OUTPUT_SIZE], hashed[CRYPT_OUTPUT_SIZE];
    if (strlen(password) < PASSWORD_BYTES_MIN || strlen(password) > PASSWORD_BYTES_MAX)
        return conclude(edit, 400, "a password has %d to %d bytes", PASSWORD_BYTES_MIN,
                        PASSWORD_BYTES_MAX);
    if (!hash(password, crypt_gensalt_rn("$y$", 0, NULL, 0, salt, sizeof(salt)), hashed))
        return conclude(edit, 500, "this host's libcrypt cannot hash a password with yescrypt");
    text_copy(edit->entry->password, sizeof(edit->entry->password), hashed);
    end_sessions(edit);
    return 0;
}

static int grant(struct edit *edit);

static int create(struct edit *edit)
{
    const char *name = edit->name;
    if (!is_blank(edit->entry))
        return conclude(edit, 409, "there is a user %s already", name);
    trim(edit->change->user, true, edit->name);
    if (strspn(name, NAME_START) == 0 || name[strspn(name, NAME_START "._@-")] != '\0' ||
        strlen(name) > STORED_NAME_BYTES_MAX)
        return conclude(edit, 400,
                        "invalid user name '%s': use up to %d letters, digits and . _ @ -, "
                        "beginning with a letter or digit",
                        name, STORED_NAME_BYTES_MAX);
    if (account_exists(name) || !is_blank(people_get(edit->people, name)))
        return conclude(edit, 409,
                        "%s is an account of a host; give that a permission, or choose another "
                        "name",
                        name);
    renew_entry(edit);
    state_random(edit->entry->id, ID_LENGTH);
    int status = store_password(edit);
    const struct people_change *change = edit->change;
    if (status != 0)
        return status;
    if (change->role == NULL)
        return change->folder != NULL || change->tag != NULL
                   ? conclude(edit, 400, "a folder or a tag needs a role")
                   : conclude(edit, 0, "Created the user %s", name);
    status = grant(edit);
    return status != 0 ? status : conclude(edit, 0, ", as a new user");
}

static int set_password(struct edit *edit)
{
    if (!people_is_stored(edit->entry))
        return conclude(edit, 409, "%s is an account of a host; change its password there",
                        edit->name);
    int status = store_password(edit);
    return status != 0 ? status : conclude(edit, 0, "Changed the password of %s", edit->name);
}

// A permission without its role. False with a sentence in `said`.
static bool parse_scope(struct edit *edit, struct grant *scope, struct text *phrase)
{
    const struct people_change *change = edit->change;
    if ((change->folder != NULL &&
         !vm_labels_parse_folder(change->folder, scope->folder, edit->said)) ||
        (change->tag != NULL && !vm_labels_parse_tag(change->tag, scope->tag, edit->said)))
        return false;
    // An empty variable in a script must not give a role in the whole cluster.
    if (change->folder != NULL && (scope->folder[0] == '\0' || change->tag != NULL)) {
        text_add(edit->said, "name one folder or one tag, or neither for the whole cluster");
        return false;
    }
    text_add(phrase, "%s%s%s",
             change->folder != NULL ? "on the folder "
             : change->tag != NULL  ? "on the tag "
                                    : "in the whole cluster",
             scope->folder, scope->tag);
    return true;
}

// Whether it had one.
static bool remove_permission(struct user *user, const struct grant *scope)
{
    for (size_t i = 0; i < user->permissions.count; i++) {
        const struct grant *other = user_grant_at(user, i);
        if (strcmp(other->folder, scope->folder) == 0 && strcmp(other->tag, scope->tag) == 0) {
            layout_list_remove(&user->permissions, &grant_layout, i);
            return true;
        }
    }
    return false;
}

static int grant(struct edit *edit)
{
    enum role role = role_parse(edit->change->role);
    struct grant permission = {.stored = NULL};
    TEXT(phrase, VM_FOLDER_BYTES + 32);
    if (role == ROLE_NONE)
        return conclude(edit, 400, "invalid role '%.40s': choose viewer, operator or administrator",
                        edit->change->role);
    if (!parse_scope(edit, &permission, &phrase))
        return 400;
    remove_permission(edit->entry, &permission);
    if (edit->entry->permissions.count >= WEB_PERMISSIONS_PER_USER)
        return conclude(edit, 409, "%s has %d permissions; revoke one first", edit->name,
                        WEB_PERMISSIONS_PER_USER);
    text_copy(permission.role, sizeof(permission.role), role_name(role));
    *(struct grant *)layout_list_add(&edit->entry->permissions, &grant_layout) = permission;
    return conclude(edit, 0, "Made %s %s %s", edit->name, role_name(role), phrase.bytes);
}

static int revoke_permission(struct edit *edit)
{
    struct grant scope = {.stored = NULL};
    TEXT(phrase, VM_FOLDER_BYTES + 32);
    if (!parse_scope(edit, &scope, &phrase))
        return 400;
    if (!remove_permission(edit->entry, &scope))
        return conclude(edit, 404, "%s has no permission %s", edit->name, phrase.bytes);
    return conclude(edit, 0, "Revoked the permission of %s %s", edit->name, phrase.bytes);
}

// The name stays disabled, because the groups of an account with it would count again (rule 103).
static int forget(struct edit *edit)
{
    bool is_stored = people_is_stored(edit->entry), is_disabled = edit->entry->disabled;
    text_copy(edit->deleted_id, sizeof(edit->deleted_id), edit->entry->id);
    edit->described = people_describe(edit->people, edit->name, edit->entry);
    renew_entry(edit);
    edit->entry->disabled = is_disabled;
    edit->entry->deleted = is_stored || !is_disabled;
    end_sessions(edit);
    if (is_stored)
        return conclude(edit, 0, "Deleted the user %s", edit->name);
    return conclude(edit, 0, "Removed the permissions, second factor and tokens of %s%s",
                    edit->name, is_disabled ? ", who stays disabled" : "");
}

static int change_entry(struct edit *edit)
{
    switch (edit->change->action) {
    case PEOPLE_DELETE:
        return forget(edit);
    case PEOPLE_SET_PASSWORD:
        return set_password(edit);
    case PEOPLE_DISABLE:
        end_sessions(edit);
        edit->entry->disabled = true;
        return conclude(edit, 0, "Disabled %s", edit->name);
    case PEOPLE_ENABLE:
        edit->entry->disabled = false;
        return conclude(edit, 0, "Enabled %s", edit->name);
    case PEOPLE_SET_TOTP:
        end_sessions(edit);
        text_copy(edit->entry->totp, sizeof(edit->entry->totp), edit->change->secret);
        edit->entry->totp_step = (uint64_t)edit->change->totp_step;
        return conclude(edit, 0, "Set up a second factor for %s", edit->name);
    case PEOPLE_RESET_TOTP:
        if (edit->entry->totp[0] == '\0')
            return conclude(edit, 409, "%s has no second factor", edit->name);
        end_sessions(edit);
        edit->entry->totp[0] = '\0';
        return conclude(edit, 0, "Removed the second factor of %s", edit->name);
    case PEOPLE_GRANT:
        return grant(edit);
    case PEOPLE_REVOKE:
        return revoke_permission(edit);
    case PEOPLE_CREATE:
        break;
    }
    return 500;
}

// NULL if there is no such account. The tokens of one that was removed can still be deleted.
static struct user *enter_account(struct edit *edit)
{
    if (user_entry_group(edit->name) != NULL ||
        (!account_exists(edit->name) && edit->revoked_count == 0))
        return NULL;
    if (edit->entry == NULL)
        renew_entry(edit);
    edit->entry->deleted = false;
    return edit->entry;
}

static int apply(struct people_store *store, struct people_change *change, struct text *said)
{
    TEXT(sentence, 2 * VM_FOLDER_BYTES);
    struct edit edit = {.change = change, .people = &store->people, .said = &sentence};
    people_find(edit.people, change->user, edit.name);
    edit.entry = user_entry_group(edit.name) == NULL ? people_get(edit.people, edit.name) : NULL;
    // An account's tokens go by its name alone, so none may be left when it counts as forgotten.
    int revoked = change->action == PEOPLE_DELETE && !people_is_stored(edit.entry)
                      ? token_revoke_all(edit.name, "", &edit.revoked_count, said)
                      : 0;
    if (revoked != 0)
        return revoked;
    if (is_blank(edit.entry))
        edit.entry = change->action != PEOPLE_CREATE ? enter_account(&edit) : NULL;
    int status =
        change->action == PEOPLE_CREATE ? create(&edit)
        : edit.entry != NULL
            ? change_entry(&edit)
            : conclude(&edit, 404, "there is no user '%s', and no such account on this host",
                       edit.name);
    CLEANUP_JSON struct json_object *deleted = edit.described;
    int stored = status == 0 ? people_store_commit(store, said) : 0;
    if (stored != 0)
        return stored;
    text_add(said, "%s", sentence.bytes);
    if (status != 0)
        return status;
    TEXT(ignored, 1); // the tokens of a stored user are void without its ID
    if (edit.deleted_id[0] != '\0')
        token_revoke_all(edit.name, edit.deleted_id, &edit.revoked_count, &ignored);
    change->described = deleted != NULL ? json_object_get(deleted)
                                        : people_describe(edit.people, edit.name, edit.entry);
    text_copy(change->stamp, sizeof(change->stamp), edit.entry->stamp);
    return 0;
}

// The permissions of a group that is gone can still be revoked.
static int enter_group(struct edit *edit)
{
    enum { GROUP_BYTES_MAX = 80 };
    char typed[USER_NAME_BYTES];
    trim(edit->change->group, false, typed);
    const char *known = account_find_group(typed);
    if (strlen(typed) > GROUP_BYTES_MAX || (known != NULL && strlen(known) > GROUP_BYTES_MAX))
        return conclude(edit, 400, "the name of a group has at most %d bytes", GROUP_BYTES_MAX);
    (void)snprintf(edit->name, sizeof(edit->name), GROUP_PREFIX "%.*s", GROUP_BYTES_MAX, typed);
    if (known != NULL && people_get(edit->people, edit->name) == NULL)
        (void)snprintf(edit->name, sizeof(edit->name), GROUP_PREFIX "%s", known);
    edit->entry = people_get(edit->people, edit->name);
    if (known == NULL && (edit->entry == NULL || edit->change->action == PEOPLE_GRANT))
        return conclude(edit, 404, "this host knows no group '%s'; check it with `getent group`",
                        typed);
    if (is_blank(edit->entry))
        renew_entry(edit);
    (void)snprintf(edit->name, sizeof(edit->name), "the group %.*s", GROUP_BYTES_MAX,
                   user_entry_group(edit->entry->name)); // for the sentences
    return 0;
}

static size_t count_group_permissions(const struct people *people)
{
    size_t count = 0;
    for (size_t i = 0; i < people->users.count; i++) {
        if (user_entry_group(people_at(people, i)->name) != NULL)
            count += people_at(people, i)->permissions.count;
    }
    return count;
}

static int apply_to_group(struct people_store *store, struct people_change *change,
                          struct text *said)
{
    TEXT(sentence, 2 * VM_FOLDER_BYTES);
    struct edit edit = {.change = change, .people = &store->people, .said = &sentence};
    bool grants = change->action == PEOPLE_GRANT;
    int status = enter_group(&edit);
    if (status == 0)
        status = grants ? grant(&edit) : revoke_permission(&edit);
    if (status != 0) {
        text_add(said, "%s", sentence.bytes);
        return status;
    }
    if (grants && count_group_permissions(edit.people) > WEB_PERMISSIONS_OF_GROUPS) {
        text_add(said, "the groups have %d permissions; revoke one first",
                 WEB_PERMISSIONS_OF_GROUPS);
        return 409;
    }
    CLEANUP_JSON struct json_object *described = describe_group(edit.entry);
    if (edit.entry->permissions.count == 0)
        layout_list_remove(&edit.people->users, &user_layout,
                           (size_t)(edit.entry - people_at(edit.people, 0)));
    status = people_store_commit(store, said);
    if (status == 0) {
        text_add(said, "%s", sentence.bytes);
        change->described = json_object_get(described);
    }
    return status;
}

int people_apply(struct people_change *change, struct text *said)
{
    struct people_store store;
    int status = people_store_open(&store, said);
    if (status == 0)
        status = (change->group != NULL ? apply_to_group : apply)(&store, change, said);
    people_store_close(&store);
    return status;
}
