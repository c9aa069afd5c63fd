// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/account.h"

#include <grp.h>
#include <pwd.h>
#include <security/pam_appl.h>
#include <shadow.h>
#include <string.h>
#include <time.h>

#include "base/cleanup.h"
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

// So that `usermod --expiredate 1` also ends sessions and tokens, which do not pass through PAM.
static bool has_expired(const char *user)
{
    const struct spwd *entry = getspnam(user);
    return entry != NULL && entry->sp_expire >= 0 && time(NULL) / DAY_S >= entry->sp_expire;
}

bool account_is_valid(const char *user)
{
    const struct passwd *account = getpwnam(user);
    return account != NULL && (account->pw_uid == 0 || !has_expired(user));
}

void account_spell(char user[USER_NAME_BYTES])
{
    const struct passwd *account = getpwnam(user);
    if (account != NULL)
        text_copy(user, USER_NAME_BYTES, account->pw_name);
}

void account_list(struct paths *users)
{
    paths_add(users, "root");
    for (enum role role = ROLE_VIEWER; role <= ROLE_ADMINISTRATOR; role++) {
        const struct group *group = getgrnam(group_names[role]);
        for (size_t i = 0; group != NULL && group->gr_mem[i] != NULL; i++) {
            if (!paths_have(users, group->gr_mem[i]))
                paths_add(users, group->gr_mem[i]);
        }
    }
}

enum role account_role(const char *user)
{
    const struct passwd *account = getpwnam(user);
    if (account == NULL)
        return ROLE_NONE;
    if (account->pw_uid == 0)
        return ROLE_ADMINISTRATOR;
    gid_t primary = account->pw_gid;
    int count = NGROUPS_MAX;
    CLEANUP_FREE gid_t *groups = memory_resize(NULL, (size_t)count, sizeof(gid_t));
    if (has_expired(user) || getgrouplist(user, primary, groups, &count) < 0)
        return ROLE_NONE;
    for (enum role role = ROLE_ADMINISTRATOR; role != ROLE_NONE; role--) {
        const struct group *group = getgrnam(group_names[role]);
        for (int i = 0; group != NULL && i < count; i++) {
            if (groups[i] == group->gr_gid)
                return role;
        }
    }
    return ROLE_NONE;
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
