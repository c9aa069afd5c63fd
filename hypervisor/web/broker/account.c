// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/account.h"

#include <grp.h>
#include <pwd.h>
#include <security/pam_appl.h>
#include <shadow.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"

enum { DAY_S = 24 * 3600 };

static const char *const group_names[] = {[ROLE_VIEWER] = "lunvm-viewer",
                                          [ROLE_OPERATOR] = "lunvm-operator",
                                          [ROLE_ADMINISTRATOR] = "lunvm-admin"};

bool account_exists(const char *user)
{
    return getpwnam(user) != NULL;
}

bool account_is_root(const char *user)
{
    const struct passwd *account = getpwnam(user);
    return account != NULL && account->pw_uid == 0;
}

// `usermod --lock` puts a ! before the hash. An account that has never had a password, such as
// one that only owns tokens, has nothing but ! and * there.
static bool is_locked(const char *hash)
{
    return *hash == '!' && hash[strspn(hash, "!*")] != '\0';
}

// Sessions and tokens do not pass through PAM, and must end with the account all the same.
static bool is_closed(const char *user)
{
    const struct spwd *entry = getspnam(user);
    return entry != NULL && (is_locked(entry->sp_pwdp ?: "") ||
                             (entry->sp_expire >= 0 && time(NULL) / DAY_S >= entry->sp_expire));
}

bool account_is_valid(const char *user)
{
    const struct passwd *account = getpwnam(user);
    return account != NULL && (account->pw_uid == 0 || !is_closed(user));
}

void account_spell(char user[USER_NAME_BYTES])
{
    const struct passwd *account = getpwnam(user);
    if (account != NULL)
        text_copy(user, USER_NAME_BYTES, account->pw_name);
}

static void add_members(struct paths *users, const struct group *group)
{
    for (size_t i = 0; group != NULL && group->gr_mem[i] != NULL; i++) {
        if (!paths_have(users, group->gr_mem[i]))
            paths_add(users, group->gr_mem[i]);
    }
}

// Only an enumeration finds a directory's group behind a local one, and not every source has one.
void account_list(struct paths *users)
{
    paths_add(users, "root");
    for (enum role role = ROLE_VIEWER; role <= ROLE_ADMINISTRATOR; role++)
        add_members(users, getgrnam(group_names[role]));
    setgrent();
    for (const struct group *group; (group = getgrent()) != NULL;) {
        for (enum role role = ROLE_VIEWER; role <= ROLE_ADMINISTRATOR; role++) {
            if (strcmp(group->gr_name, group_names[role]) == 0)
                add_members(users, group);
        }
    }
    endgrent();
}

void account_groups_release(struct account_groups *groups)
{
    free(groups->ids);
    paths_deinit(&groups->names);
}

void account_groups_read(const char *user, struct account_groups *groups)
{
    const struct passwd *account = getpwnam(user);
    groups->is_root = account != NULL && account->pw_uid == 0;
    if (account == NULL || groups->is_root) // root must not wait for a directory that is down
        return;
    gid_t primary = account->pw_gid;
    int count = NGROUPS_MAX;
    groups->ids = memory_resize(NULL, (size_t)count, sizeof(gid_t));
    if (is_closed(user) || getgrouplist(user, primary, groups->ids, &count) < 0)
        return;
    groups->count = (size_t)count;
    for (size_t i = 0; i < groups->count; i++) {
        const struct group *group = getgrgid(groups->ids[i]);
        if (group != NULL)
            paths_add(&groups->names, group->gr_name);
    }
}

// NSS answers with the first group of a name, and with the first of a number, so it takes both.
bool account_groups_have(const struct account_groups *groups, const char *name)
{
    if (paths_have(&groups->names, name))
        return true;
    const struct group *group = groups->count > 0 ? getgrnam(name) : NULL;
    for (size_t i = 0; group != NULL && i < groups->count; i++) {
        if (groups->ids[i] == group->gr_gid)
            return true;
    }
    return false;
}

enum role account_role(const struct account_groups *groups)
{
    enum role role = ROLE_ADMINISTRATOR;
    while (role != ROLE_NONE && !groups->is_root && !account_groups_have(groups, group_names[role]))
        role--;
    return role;
}

const char *account_find_group(const char *name)
{
    const struct group *group = getgrnam(name);
    return group != NULL ? group->gr_name : NULL;
}

// PAM frees the answers.
static int converse(int count, const struct pam_message **questions, struct pam_response **answers,
                    void *password)
{
    if (count <= 0 || count > PAM_MAX_NUM_MSG)
        return PAM_CONV_ERR;
    *answers = memory_new((size_t)count * sizeof(**answers));
    for (int i = 0; i < count; i++) {
        if (questions[i]->msg_style == PAM_PROMPT_ECHO_OFF)
            (*answers)[i].resp = strdup(password);
    }
    return PAM_SUCCESS;
}

// login_limit.h slows guessing down. PAM's own delay would hold up other users' logins.
static void skip_delay(int status, unsigned microseconds, void *context)
{
    (void)status;
    (void)microseconds;
    (void)context;
}

bool account_authenticate(char user[USER_NAME_BYTES], const char *password, const char *address)
{
    const struct pam_conv conversation = {converse, (void *)password};
    const int flags = PAM_SILENT | PAM_DISALLOW_NULL_AUTHTOK;
    pam_handle_t *pam;
    const void *name = NULL;
    int status = pam_start("lunvm-web", user, &conversation, &pam);
    if (status != PAM_SUCCESS)
        return false;
    pam_set_item(pam, PAM_FAIL_DELAY, (const void *)skip_delay);
    status = pam_set_item(pam, PAM_RHOST, address);
    if (status == PAM_SUCCESS)
        status = pam_authenticate(pam, flags);
    if (status == PAM_SUCCESS)
        status = pam_acct_mgmt(pam, flags);
    if (status == PAM_SUCCESS)
        status = pam_get_item(pam, PAM_USER, &name);
    bool is_known = status == PAM_SUCCESS && name != NULL && strlen(name) < USER_NAME_BYTES;
    if (is_known)
        text_copy(user, USER_NAME_BYTES, name);
    pam_end(pam, status);
    return is_known;
}
